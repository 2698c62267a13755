import PatinaCore
import PatinaPostgresTypes

/// One translation for all statements that differ only in the literals of a `ParameterizedQuery`.
///
/// Translating a statement parses its literals and folds calls on them. `values` repeats just these steps. If one fails, the statement
/// is translated on its own, so that its error has the same text, position and timing as without sharing.
package struct SharedTranslation {
    /// The values are not charged to the session, and a literal such as `'1e16000'` grows 2,000 times.
    private static let maximumValueBytes = 4 * QueryShape.maximumBytes

    /// It has no parameters for the client. Its SQL binds `values` in their place.
    package let statement: TranslatedStatement
    private let inputs: [(literal: Int, type: PostgresType)]
    private let calls: [HostedProgram]

    /// Nil if the statement cannot be translated without its literals.
    package init?(_ query: ParameterizedQuery, _ translator: Translator) {
        let declared = query.literalIndices.map { index -> PostgresType in
            switch query.literals[index].kind {
            case .string: .unknown
            case .int4: .int4
            case .int8: .int8
            case .numeric: .numeric
            }
        }
        let translation = Translation(scope: translator.scope, context: translator.context, parameterTypes: declared)
        translation.literalCalls = []
        translation.assumptions.refuted = []
        guard !declared.isEmpty, var statement = try? translator.translate(query.node, in: translation), statement.planningError == nil,
            !statement.needsLiterals, !statement.hasCurrentTime, statement.constantGrowth <= QueryShape.maximumBytes,
            statement.parameterTypes.prefix(declared.count).allSatisfy(Self.dependsOnlyOnSettings)
        else { return nil }
        inputs = zip(query.literalIndices, statement.parameterTypes).map { ($0, $1) }
        statement.parameterTypes = []
        (self.statement, calls) = (statement, translation.literalCalls ?? [])
    }

    /// The values to bind for a statement; nil if it needs a translation of its own.
    package func values(for shape: QueryShape, _ context: FunctionContext) -> [Value]? {
        var (values, bytes) = ([Value](), 0)
        values.reserveCapacity(inputs.count + calls.count)
        func add(_ compute: ([Value]) throws -> Value) -> Bool {
            let limits = FunctionMeter.Limits(bytes: 16 * Self.maximumValueBytes)
            guard let value = try? FunctionMeter.scope(context, limits: limits, { try compute(values) }) else { return false }
            values.append(value)
            bytes += value.contentLength
            return bytes <= Self.maximumValueBytes
        }
        for (index, type) in inputs {
            let literal = shape.literals[index]
            if let number = literal.integer {
                values.append(.integer(number))
                continue
            }
            // A word such as 'now' depends on the transaction, which may not have begun.
            if type.readsCurrentTime(parsing: literal.text) { return nil }
            guard add({ _ in try type.parse(text: literal.text, context) }) else { return nil }
        }
        for call in calls {
            guard add({ try call.evaluate($0, context) }) else { return nil }
        }
        return values
    }

    private static func dependsOnlyOnSettings(_ type: PostgresType) -> Bool {
        ![.objectName, .record, .void, .opaque].contains((type.element ?? type).kind)
    }
}
