extension FunctionLibrary {
    /// The functions that need neither a session nor the catalogue.
    package static let standard: FunctionLibrary = {
        var library = FunctionLibrary()
        NumberFunctions.add(to: &library)
        GeneralFunctions.add(to: &library)
        StringFunctions.add(to: &library)
        JenkinsHash.add(to: &library)
        PatternFunctions.add(to: &library)
        DateTimeFunctions.add(to: &library)
        DateTemplate.add(to: &library)
        DocumentFunctions.add(to: &library)
        ArrayFunctions.add(to: &library)
        AggregateFunctions.add(to: &library)
        return library
    }()
}
