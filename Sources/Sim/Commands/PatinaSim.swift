// Re-exports the simulator's modules, so that `import PatinaSim` is enough.
@_exported import PatinaSimDisk
@_exported import PatinaSimEngine
@_exported import PatinaSimMeasures
@_exported import PatinaSimReport
@_exported import PatinaSimScenario
