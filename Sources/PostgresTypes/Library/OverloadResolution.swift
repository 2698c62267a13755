/// Chooses among overloads as chapter 10 of PostgreSQL's manual ("Type Conversion") describes.
struct OverloadResolution {
    struct Candidate {
        let function: PostgresFunction
        /// One for each argument.
        let parameters: [PostgresType]
        let arguments: [PostgresType]

        /// The type for which the polymorphic parameters stand. It is `unknown` if nothing tells, and nil if the arguments disagree.
        var polymorphicType: PostgresType? {
            var found: [PostgresType] = []
            for (parameter, argument) in zip(parameters, arguments) where argument != .unknown && parameter.isPolymorphic {
                let wantsArray = parameter == .anyarray || parameter == .anycompatiblearray
                guard let type = wantsArray ? argument.element : argument, parameter != .anynonarray || !type.isArray else { return nil }
                found.append(type)
            }
            if parameters.contains(.anyenum), found.first?.kind != .enumeration { return nil }
            guard parameters.contains(.anycompatible) || parameters.contains(.anycompatiblearray) else {
                return found.allSatisfy { $0 == found[0] } ? found.first ?? .unknown : nil
            }
            guard let common = try? FunctionLibrary.commonType(found, construct: "") else { return nil }
            return found.allSatisfy { $0.converts(to: common) } ? common : nil
        }

        var isViable: Bool {
            zip(arguments, parameters).allSatisfy { $1 == .any || $1.isPolymorphic || $0.converts(to: $1) } && polymorphicType != nil
        }

        func bind() throws -> BoundFunction {
            let element = polymorphicType ?? .unknown
            func concrete(_ type: PostgresType) throws -> PostgresType {
                guard type.isPolymorphic else { return type }
                guard element != .unknown else {
                    throw PostgresError("42804", "could not determine polymorphic type because input has type unknown")
                }
                guard type == .anyarray || type == .anycompatiblearray else { return element }
                guard let array = element.array else { throw PostgresError("42704", "could not find array type for data type \(element)") }
                return array
            }
            let types: [PostgresType] = try zip(parameters, arguments).map { parameter, argument in
                if parameter == .any { return argument == .unknown ? .text : argument }
                return parameter == .anyarray && argument.isVector ? argument : try concrete(parameter)
            }
            var function = function
            function.columns = try function.columns.map { .init(name: $0.name, type: try concrete($0.type)) }
            return BoundFunction(function, argumentTypes: types, resultType: try concrete(function.result))
        }
    }

    private let candidates: [Candidate]
    private let arguments: [PostgresType]
    private let isOperator: Bool

    init(_ functions: [PostgresFunction], _ arguments: [PostgresType], isOperator: Bool) {
        (self.arguments, self.isOperator) = (arguments, isOperator)
        candidates = functions.compactMap { function in
            let declared = function.parameters
            guard arguments.count >= declared.count - function.optionalCount, function.isVariadic || arguments.count <= declared.count
            else { return nil }
            return Candidate(
                function: function, parameters: arguments.indices.map { declared[min($0, declared.count - 1)] }, arguments: arguments)
        }
    }

    /// Returns the best candidate, none, or several that are equally good.
    func best() -> [Candidate] {
        let known = arguments.filter { $0 != .unknown }
        let exact = isOperator && known.count == 1 ? arguments.map { _ in known[0] } : arguments
        if let match = candidates.first(where: { $0.parameters == exact }) { return [match] }
        // No type converts to `unknown`, so such a parameter matches only exactly.
        var left = candidates.filter { $0.isViable && !$0.parameters.contains(.unknown) }
        func keepHighest(_ counts: (_ argument: PostgresType, _ parameter: PostgresType) -> Bool) {
            let scores = left.map { zip(arguments, $0.parameters).count { $0 != .unknown && counts($0, $1) } }
            let highest = scores.max()
            left = zip(left, scores).filter { $1 == highest }.map(\.0)
        }
        keepHighest { $0 == $1 }
        keepHighest { $0 == $1 || $1.isPreferred && $1.category == $0.category }
        guard left.count > 1, known.count < arguments.count else { return left }
        if let narrowed = narrowedByCategory(left), !narrowed.isEmpty { left = narrowed }
        guard left.count > 1, let type = known.first, known.allSatisfy({ $0 == type }) else { return left }
        let uniform = left.filter {
            Candidate(function: $0.function, parameters: $0.parameters, arguments: arguments.map { _ in type }).isViable
        }
        return uniform.count == 1 ? uniform : left
    }

    /// An unknown argument is a string if any candidate takes one there, and otherwise has the category on which all agree.
    private func narrowedByCategory(_ candidates: [Candidate]) -> [Candidate]? {
        var left = candidates
        for index in arguments.indices where arguments[index] == .unknown {
            let types = candidates.map { $0.parameters[index] }
            let category = types.contains { $0.category == "S" } ? "S" : types[0].category
            guard category == "S" || types.allSatisfy({ $0.category == category }) else { return nil }
            let hasPreferred = types.contains { $0.category == category && $0.isPreferred }
            left.removeAll { $0.parameters[index].category != category || hasPreferred && !$0.parameters[index].isPreferred }
        }
        return left
    }
}

extension PostgresType {
    fileprivate var isPolymorphic: Bool { [2277, 2283, 2776, 3500, 5077, 5078].contains(oid) }
}
