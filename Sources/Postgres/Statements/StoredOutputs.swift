import PatinaCore
import PatinaPostgresTypes
import PatinaPostgresWire

/// Converts the rows of a translated query. It returns tables' columns as they are stored, so that only the rows that remain after
/// sorting and LIMIT are converted.
final class StoredOutputs {
    /// Nil for a column that has its working form.
    private let types: [StoredType?]
    private let context: FunctionContext
    private var recent: (formats: FormatCodes, encoder: DataRowEncoder)?
    private var described: (columns: [ResultColumn], formats: FormatCodes, message: [UInt8])?

    init(_ types: [StoredType?], _ context: FunctionContext) { (self.types, self.context) = (types, context) }

    func encoder(for columns: [ResultColumn], _ formats: FormatCodes) -> DataRowEncoder {
        if let recent, recent.formats == formats { return recent.encoder }
        let fields = columns.indices.map {
            DataRowEncoder.Column(type: columns[$0].type, stored: types[$0], isBinary: formats.isBinary($0))
        }
        let encoder = DataRowEncoder(fields, context)
        recent = (formats, encoder)
        return encoder
    }

    /// The message in UTF-8. Most drivers ask for it with every execution.
    func rowDescription(of columns: [ResultColumn], _ formats: FormatCodes) -> [UInt8] {
        if let described, described.formats == formats, described.columns == columns { return described.message }
        var writer = BackendWriter()
        writer.rowDescription(columns, formats: formats)
        described = (columns, formats, writer.bytes)
        return writer.bytes
    }

    func workingForms(_ row: [Value]) throws -> [Value] {
        try FunctionMeter.scope(context, isInterruptible: false) {
            try zip(row, types).map { value, stored in
                guard let stored else { return value }
                if let working = CanonicalForm(stored.type).value(of: value) { return working }
                let working = try FunctionMeter.scope { try stored.load(value) }
                try FunctionMeter.charge(working.heldBytes)
                return working
            }
        }
    }
}
