import PatinaStore

extension Symptom {
    static let schemaFilesSubject = "schema files"
    package static let lostRevertSubject = "lost revert"

    /// Valid schema files could not be applied.
    package static func schemaFiles(_ error: StoreError) -> Symptom {
        Symptom(
            .other,
            "the schema files are not applied, and the tables are unchanged: \(Self.publicReason(error)). Fix the cause and run "
                + "`patina reload`",
            about: schemaFilesSubject)
    }

    /// Health problems reach all members, and tokens that may not read the tables. An error that could quote a key or value is only logged.
    private static func publicReason(_ error: StoreError) -> String {
        let pointer = "see the agent's log for the reason"
        return switch error {
        case .refusedSchema: String(error.description.prefix { $0 != "\n" })
        case .schema(let file, let line, _): "\(file):\(line): this definition cannot be applied; \(pointer)"
        default: error.isPassing ? error.description : pointer
        }
    }
}
