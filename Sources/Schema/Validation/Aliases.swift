// Standard names for released members, which keep their original names too.

extension SchemaCheck {
    /// The files with each refused statement corrected or removed, where that is possible. The same as `mended`.
    public var repaired: [SchemaFile] { mended }
}
