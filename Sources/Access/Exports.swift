// Front ends see a host's availability, members and health problems through this module.
@_exported import PatinaHost
