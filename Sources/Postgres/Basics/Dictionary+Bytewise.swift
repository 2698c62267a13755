import PatinaCore

extension Dictionary where Key == Bytewise<String> {
    /// The entry whose name has the same bytes. Unlike a `BytewiseDictionary`, a plain dictionary can be filtered without a sort.
    subscript(name: String) -> Value? {
        get { self[Bytewise(name)] }
        _modify { yield &self[Bytewise(name)] }
    }
}
