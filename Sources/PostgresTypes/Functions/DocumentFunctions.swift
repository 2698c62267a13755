import PatinaCore

/// The operators and functions of json and jsonb.
enum DocumentFunctions {
    static func add(to library: inout FunctionLibrary) {
        for type in ["json", "jsonb"] {
            addExtraction(type, to: &library)
            addConstruction(type, to: &library)
        }
        addTests(to: &library)
        addChanges(to: &library)
        library.add("row_to_json(record) json stable;array_to_json(anyarray) json stable") { try $0.json(0).value }
        library.add("jsonb_pretty(jsonb) text") { .text(try pretty($0.document(0), indent: 0)) }
    }

    /// A json or a jsonb, as the result type requires. Parsing it again enforces the limit on depth.
    static func result(_ document: PostgresJSON, _ call: FunctionArguments) throws -> Value {
        try call.resultType.parse(text: document.text, call.context)
    }

    /// The position of a member, given as a key or as the text of an index that counts from the end if it is negative.
    private static func position(of step: [UInt8], in members: [PostgresJSON.Member], _ kind: PostgresJSON.Kind) -> Int? {
        if kind == .object { return members.lastIndex { $0.key == step } }
        guard let index = Int(step.string), (-members.count..<members.count).contains(index) else { return nil }
        return index < 0 ? members.count + index : index
    }

    private static func follow(_ path: [Value], from start: PostgresJSON) throws -> PostgresJSON? {
        var document = start
        for step in path {
            guard !step.isSQLNull, let member = try member(step.asBytes(), of: document) else { return nil }
            document = member
        }
        return document
    }

    /// The member that `position` would find, without holding the others.
    private static func member(_ step: [UInt8], of document: PostgresJSON) throws -> PostgresJSON? {
        var (reader, found) = (PostgresJSON.MemberReader(document), PostgresJSON?.none)
        if document.kind == .object {
            while let member = try reader.next() { if member.key == step { found = member.value } }
            return found
        }
        guard var index = Int(step.string) else { return nil }
        if index < 0 { index += try document.memberCount() }
        while index > 0, try reader.next() != nil { index -= 1 }
        return index == 0 ? try reader.next()?.value : nil
    }

    private static func document(_ call: FunctionArguments, of kind: PostgresJSON.Kind) throws -> PostgresJSON {
        let document = try call.document(0)
        guard document.kind == kind else {
            throw PostgresError.invalidArgument("expected a JSON \(kind), but the value's type is \(document.kind)")
        }
        return document
    }

    /// A function that returns a row for each member of its argument.
    private static func expansion(
        _ signature: String, of kind: PostgresJSON.Kind, _ row: @escaping @Sendable (PostgresJSON.Member) throws -> [Value]
    ) -> PostgresFunction {
        let rows: PostgresFunction.Body = .rows { call in
            let document = try document(call, of: kind)
            var reader = PostgresJSON.MemberReader(document)
            return try call.rows(holding: document.text.count) { try reader.next().map(row) }
        }
        return PostgresFunction(signature, rows)
    }

    private static func addExtraction(_ type: String, to library: inout FunctionLibrary) {
        for (arrow, suffix, result) in [(">", "", type), (">>", "_text", "text")] {
            let output: @Sendable (PostgresJSON?) throws -> Value = { try (result == "text" ? $0?.asText() : $0?.value) ?? .null }
            library.add("-\(arrow)(\(type), text) \(result);-\(arrow)(\(type), int4) \(result)") { call in
                let (document, isIndex) = (try call.document(0), call.types[1] == .int4)
                // A jsonb scalar behaves as an array of one element.
                if isIndex, type == "jsonb", !document.isContainer, (-1...0).contains(try call.int(1)) { return try output(document) }
                return document.kind == (isIndex ? .array : .object) ? try output(follow([.text(call.printed(1))], from: document)) : .null
            }
            library.add("#\(arrow)(\(type), _text) \(result)") { try output(follow($0.array(1).elements, from: $0.document(0))) }
            library.add("\(type)_extract_path\(suffix)(\(type), text...) \(result)") {
                try output(follow(Array($0.values.dropFirst()), from: $0.document(0)))
            }
            library.add(expansion("\(type)_array_elements\(suffix)(\(type)) value:\(result)", of: .array) { [try output($0.value)] })
            library.add(
                expansion("\(type)_each\(suffix)(\(type)) key:text value:\(result)", of: .object) { [.text($0.key), try output($0.value)] })
        }
        library.add(expansion("\(type)_object_keys(\(type)) text", of: .object) { [.text($0.key)] })
        library.add("\(type)_array_length(\(type)) int4") { .int(try document($0, of: .array).memberCount()) }
        library.add("\(type)_typeof(\(type)) text") { .text("\(try $0.document(0).kind)") }
    }

    private static func addConstruction(_ type: String, to library: inout FunctionLibrary) {
        library.add("to_\(type)(anyelement) \(type) stable") { try result($0.json(0), $0) }
        library.add("\(type)_build_array(any?...) \(type) stable lax") {
            try result(PostgresJSON(elements: $0.values.indices.map($0.json)), $0)
        }
        library.add("\(type)_build_object(any?...) \(type) stable lax") { call in
            guard call.count % 2 == 0 else { throw PostgresError.invalidArgument("argument list must have even number of elements") }
            return try result(PostgresJSON(members: stride(from: 0, to: call.count, by: 2).map(call.member), colon: " : "), call)
        }
        library.add("\(type)_strip_nulls(\(type)) \(type)") { try result(withoutNulls($0.document(0)), $0) }
    }

    private static func withoutNulls(_ document: PostgresJSON) throws -> PostgresJSON {
        switch document.kind {
        case .array: try document.mappingElements(separator: ",", withoutNulls)
        case .object:
            try PostgresJSON(members: document.members(withoutNulls).filter { $1.kind != .null }, colon: ":", separator: ",")
        case .string: try document.canonical()
        default: document
        }
    }

    private static func pretty(_ document: PostgresJSON, indent: Int) throws -> [UInt8] {
        guard document.isContainer else { return document.text }
        var text = Array(document.text.prefix(1))
        for (index, (key, value)) in try document.members().enumerated() {
            text += (index > 0 ? [44, 10] : [10]) + [UInt8](repeating: 32, count: indent + 4)
            if document.kind == .object { text += try PostgresJSON(string: key).text + ": ".utf8 }
            text += try FunctionMeter.scope { try pretty(value, indent: indent + 4) }
            try PostgresValueLimits.check(bytes: text.count)
        }
        return text + [10] + [UInt8](repeating: 32, count: indent) + document.text.suffix(1)
    }

    private static func contains(_ whole: PostgresJSON, _ part: PostgresJSON, _ budget: inout WorkBudget) throws -> Bool {
        try budget.spend(whole.text.count + part.text.count)
        guard whole.kind == part.kind else { return false }
        if whole.kind == .number { return try PostgresType.numeric.compare(whole.value, part.value) == 0 }
        guard whole.isContainer else { return whole.text == part.text }
        return try FunctionMeter.scope {
            let members = try whole.members()
            return try part.members().allSatisfy { wanted in
                try budget.spend(members.count)
                return try members.contains { try $0.key == wanted.key && contains($0.value, wanted.value, &budget) }
            }
        }
    }

    /// The keys of an object, the strings of an array, or a string itself.
    private static func keys(_ document: PostgresJSON) throws -> Set<Value> {
        if document.kind == .object { return Set(try document.members().map { .text($0.key) }) }
        return Set(try (document.isContainer ? document.elements() : [document]).filter { $0.kind == .string }.map { try $0.asText() })
    }

    private static func addTests(to library: inout FunctionLibrary) {
        for (name, index) in [("@>", 0), ("<@", 1)] {
            library.add("\(name)(jsonb, jsonb) bool") { call in
                var budget = WorkBudget()
                let (whole, part) = (try call.document(index), try call.document(1 - index))
                return .boolean(
                    try contains(whole, whole.kind == .array && !part.isContainer ? PostgresJSON(elements: [part]) : part, &budget))
            }
        }
        library.add("?(jsonb, text) bool;jsonb_exists(jsonb, text) bool") { .boolean(try keys($0.document(0)).contains($0[1])) }
        library.add("?|(jsonb, _text) bool") { .boolean(try !keys($0.document(0)).isDisjoint(with: $0.array(1).elements)) }
        library.add("?&(jsonb, _text) bool") {
            .boolean(try keys($0.document(0)).isSuperset(of: $0.array(1).elements.filter { !$0.isSQLNull }))
        }
    }

    private static func rebuilt(_ kind: PostgresJSON.Kind, _ members: [PostgresJSON.Member]) throws -> PostgresJSON {
        kind == .object ? try PostgresJSON(sorting: members) : try PostgresJSON(elements: members.map(\.value))
    }

    /// Changes the members of the container in which a path ends. `found` is the position of the last step, and `end` is where a new
    /// member belongs if there is none.
    private typealias Change = (_ members: inout [PostgresJSON.Member], _ key: [UInt8]?, _ found: Int?, _ end: Int) throws -> Void

    private static func changed(_ document: PostgresJSON, at path: ArraySlice<Value>, _ change: Change) throws -> PostgresJSON {
        guard let first = path.first else { return document }
        guard !first.isSQLNull else { throw PostgresError("22004", "path element at position \(path.startIndex + 1) is null") }
        guard document.isContainer else { return document }
        var members = try document.members()
        let step = try first.asBytes()
        guard document.kind == .object || Int32(step.string) != nil else {
            throw PostgresError(
                "22P02", "path element at position \(path.startIndex + 1) is not an integer: \"\(PostgresError.excerpt(step))\"")
        }
        let found = position(of: step, in: members, document.kind)
        if path.count == 1 {
            try change(&members, document.kind == .object ? step : nil, found, step.first == ascii("-") ? 0 : members.count)
        } else if let found {
            members[found].value = try changed(members[found].value, at: path.dropFirst(), change)
        }
        return try rebuilt(document.kind, members)
    }

    /// The document that a call changes. An array of keys is checked first, as in PostgreSQL.
    private static func container(_ call: FunctionArguments) throws -> PostgresJSON {
        if call.types[1].isArray, try call.array(1).dimensions.count > 1 {
            throw PostgresError("2202E", "wrong number of array subscripts")
        }
        let document = try call.document(0)
        guard document.isContainer else { throw PostgresError.invalidArgument("cannot change a part of a scalar") }
        return document
    }

    private static func addChanges(to library: inout FunctionLibrary) {
        library.add("||(jsonb, jsonb) jsonb") { call in
            let both = [try call.document(0), try call.document(1)]
            if both.allSatisfy({ $0.kind == .object }) { return try PostgresJSON(sorting: both.flatMap { try $0.members() }).value }
            return try result(PostgresJSON(elements: both.flatMap { $0.kind == .array ? try $0.elements() : [$0] }), call)
        }
        library.add("-(jsonb, text) jsonb;-(jsonb, _text) jsonb") { call in
            let (document, unwanted) = (try container(call), Set(call.types[1].isArray ? try call.array(1).elements : [call[1]]))
            let kept = try document.members().filter { key, value in
                document.kind == .object ? !unwanted.contains(.text(key)) : try value.kind != .string || !unwanted.contains(value.asText())
            }
            return try rebuilt(document.kind, kept).value
        }
        library.add("-(jsonb, int4) jsonb;#-(jsonb, _text) jsonb") { call in
            let (document, isIndex) = (try container(call), call.types[1] == .int4)
            if isIndex, document.kind == .object { throw PostgresError.invalidArgument("cannot delete from object using integer index") }
            if document.text.count == 2 { return document.value }
            let path = isIndex ? [.text(try call.printed(1))] : try call.array(1).elements
            return try changed(document, at: path[...]) { members, _, found, _ in if let found { members.remove(at: found) } }.value
        }
        library.add("jsonb_set(jsonb, _text, jsonb, bool?) jsonb") { call in
            let document = try changed(container(call), at: call.array(1).elements[...]) { members, key, found, end in
                if let found {
                    members[found].value = try call.document(2)
                } else if call[3] != .boolean(false) {
                    members.insert((key ?? [], try call.document(2)), at: end)
                }
            }
            return try result(document, call)
        }
        library.add("jsonb_insert(jsonb, _text, jsonb, bool?) jsonb") { call in
            let document = try changed(container(call), at: call.array(1).elements[...]) { members, key, found, end in
                if key != nil, found != nil { throw PostgresError.invalidArgument("cannot replace existing key") }
                members.insert((key ?? [], try call.document(2)), at: found.map { $0 + (call[3] == .boolean(true) ? 1 : 0) } ?? end)
            }
            return try result(document, call)
        }
    }
}

extension FunctionArguments {
    /// The argument as `to_json` converts it.
    func json(_ index: Int) throws -> PostgresJSON {
        let document = try FunctionMeter.scope { try types[index].json(self[index], context) }
        try FunctionMeter.charge(document.text.count)
        return document
    }

    /// The arguments at `index` and after it, as a key and a value.
    func member(_ index: Int) throws -> PostgresJSON.Member {
        guard !self[index].isSQLNull else { throw PostgresError("22004", "null value not allowed for object key") }
        guard ![.array, .record, .json, .jsonb].contains(types[index].kind) else {
            throw PostgresError.invalidArgument("key value must be scalar, not array, composite, or json")
        }
        return (try json(index).asText().asBytes(), try json(index + 1))
    }
}
