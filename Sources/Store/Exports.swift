// Re-exports the modules that were released as part of PatinaStore, so that importing it still provides them.
@_exported import PatinaSQLite
@_exported import PatinaSchema
