// Programs that import PatinaProtocol see the basic types as well.
@_exported import PatinaCore
