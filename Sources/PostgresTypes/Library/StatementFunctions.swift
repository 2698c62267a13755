import PatinaCore
import PatinaSQLite

/// Lets SQLite call the functions of one translated statement, by their index in its list.
package final class StatementFunctions: FunctionHost {
    private let functions: [BoundFunction]
    private let context: FunctionContext
    private let shortcuts: [ScalarShortcut?]

    /// - Parameter shortcuts: by the index of their functions.
    package init(_ functions: [BoundFunction], shortcuts: [Int: ScalarShortcut] = [:], _ context: FunctionContext) {
        (self.functions, self.context) = (functions, context)
        self.shortcuts = functions.indices.map { shortcuts[$0] }
    }

    package func shortcut(_ function: Int, _ arguments: UnsafeBufferPointer<Cell>) -> Value? {
        shortcuts.indices.contains(function) ? shortcuts[function]?.evaluate(arguments) : nil
    }

    private func function(at index: Int) throws -> BoundFunction {
        guard functions.indices.contains(index) else { throw PostgresError("XX000", "the statement has no function \(index)") }
        return functions[index]
    }

    package func call(_ function: Int, _ arguments: [Value]) throws -> Value { try self.function(at: function).call(arguments, context) }
    package func aggregate(_ function: Int) throws -> any HostedAggregate { try Group(self.function(at: function), context) }
    package func rows(_ function: Int, _ arguments: [Value]) throws -> any HostedRows {
        Rows(try self.function(at: function).rows(arguments, context))
    }

    private final class Group: HostedAggregate {
        let function: BoundFunction
        let context: FunctionContext
        var accumulator: any PostgresAccumulator
        let memory: HeldMemory
        /// Any aggregate may keep one row, as `max` does.
        var largestRow = 0

        init(_ function: BoundFunction, _ context: FunctionContext) throws {
            guard case .aggregate(let make) = function.function.body else {
                throw PostgresError("XX000", "\(function.function.name) is not an aggregate")
            }
            (self.function, self.context, accumulator) = (function, context, make())
            memory = HeldMemory.make(for: context)
        }

        func step(_ arguments: [Value]) throws {
            if function.function.isStrict, arguments.first?.isSQLNull == true { return }
            let bytes = arguments.heldBytes
            if bytes > largestRow {
                try memory.add(bytes - largestRow)
                largestRow = bytes
            }
            try FunctionMeter.scope(context, state: memory) { try accumulator.add(function.metered(arguments, context)) }
        }

        func value() throws -> Value { try FunctionMeter.scope(context) { try accumulator.result(function.arguments([], context)) } }
    }

    private final class Rows: HostedRows {
        let source: PostgresFunction.RowSource

        init(_ source: @escaping PostgresFunction.RowSource) { self.source = source }

        func next() throws -> [Value]? { try source() }
    }
}
