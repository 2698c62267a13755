// The SQLite layer was released as part of this module, so importing PatinaStore has to provide it.
@_exported import PatinaSQLite
