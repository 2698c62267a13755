// These modules were released as part of PatinaStore, so importing it has to provide them.
@_exported import PatinaSQLite
@_exported import PatinaSchema
