// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

extension SchemaCheck {
    /// The files with each refused statement corrected or removed, where that is possible. The same as `mended`.
    public var repaired: [SchemaFile] { mended }
}
