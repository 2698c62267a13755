import CSQLite

/// Emulates the JSONB functions on a SQLite that only handles JSON text. JSONB arguments are converted to text, the built-in function does
/// the work, and the result of a `jsonb_…` function is encoded again.
///
/// The emulation is needed before SQLite 3.45, and `json_pretty` before 3.46. `JSONDepthGuards` uses `passOn` until 3.53.4.
enum JSONBFunctions {
    /// The subtype with which SQLite marks JSON values.
    static let subtype: UInt32 = 74

    /// A built-in function that takes JSON.
    enum Function: String, CaseIterable {
        case json
        case array = "json_array"
        case arrayLength = "json_array_length"
        case extract = "json_extract"
        case insert = "json_insert"
        case object = "json_object"
        case patch = "json_patch"
        case quote = "json_quote"
        case remove = "json_remove"
        case replace = "json_replace"
        case set = "json_set"
        case type = "json_type"
        case valid = "json_valid"
        case arrow = "->"
        case longArrow = "->>"

        /// Whether the function takes pairs of a path and a value.
        var isEdit: Bool { self == .insert || self == .replace || self == .set }

        /// Whether the function creates the containers that a path leads through.
        var createsPaths: Bool { self == .insert || self == .set }

        /// Whether the argument is parsed as JSON even if it is plain text.
        func isDocument(_ place: Int) -> Bool { self == .patch || (place == 0 && self != .array && self != .object && self != .quote) }

        /// Whether the argument is embedded in the result, as a JSON string if it is plain text.
        func isValue(_ place: Int) -> Bool {
            self == .array || self == .quote || (self == .object && place % 2 == 1) || (isEdit && place > 0 && place % 2 == 0)
        }
    }

    // MARK: Conversion

    /// Encodes text as JSONB. Throws if it is not valid JSON5.
    private static func encoded(_ text: UnsafeRawBufferPointer, _ call: OpaquePointer?) throws(CallFailure) -> JSONBEncoder {
        var encoder = JSONBEncoder(text, into: SQLBytes(for: call))
        guard try encoder.encode() else { throw .malformedJSON }
        return encoder
    }

    /// Appends a JSON, JSON5 or JSONB document as JSON text. Returns false for NULL.
    private static func write(
        _ value: OpaquePointer?, indentation: UnsafeRawBufferPointer? = nil, hasPlainLabels: Bool = false, to output: inout SQLBytes,
        _ call: OpaquePointer?
    ) throws(CallFailure) -> Bool {
        if let bytes = JSONB.bytes(of: value) {
            try JSONBText(bytes: bytes, indentation: indentation, hasPlainLabels: hasPlainLabels).write(to: &output)
            return true
        }
        guard let text = try UnsafeRawBufferPointer.text(of: value) else { return false }
        let encoder = try encoded(text, call)
        try JSONBText(bytes: encoder.output.bytes, indentation: indentation, hasPlainLabels: hasPlainLabels).write(to: &output)
        // Keeps the encoder's buffer alive until here.
        _ = consume encoder
        return true
    }

    /// `jsonb`
    static func encode(_ call: OpaquePointer?, _ value: OpaquePointer?) throws(CallFailure) {
        if JSONB.bytes(of: value) != nil { return sqlite3_result_value(call, value) }
        guard let text = try UnsafeRawBufferPointer.text(of: value) else { return }
        var encoder = try encoded(text, call)
        encoder.output.give(to: call, asText: false)
    }

    /// Converts JSONB to JSON text and returns any other value unchanged.
    static func decode(_ call: OpaquePointer?, _ value: OpaquePointer?) throws(CallFailure) {
        if UnsafeJSON.refuses(value, call) { return }
        guard let bytes = JSONB.bytes(of: value) else { return sqlite3_result_value(call, value) }
        var output = SQLBytes(for: call)
        try JSONBText(bytes: bytes).write(to: &output)
        if ContainerLabels.occur(in: output.bytes) { throw .malformedJSON }
        output.give(to: call, asText: true)
    }

    /// `json_pretty`
    static func indent(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        let usual: StaticString = "    "
        let given = arguments.count > 1 ? try UnsafeRawBufferPointer.text(of: arguments[1]) : nil
        let indentation = given.map { UnsafeRawBufferPointer(rebasing: $0.prefix { $0 != 0 }) }
        var output = SQLBytes(for: call)
        guard try write(arguments[0], indentation: indentation ?? .init(start: usual.utf8Start, count: 4), to: &output, call) else {
            return
        }
        output.give(to: call, asText: true)
    }

    // MARK: Validation

    /// `json_valid` with flags: 1 is JSON, 2 is JSON5, 4 is superficially valid JSONB, 8 is strictly valid JSONB.
    static func validate(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        let flags = sqlite3_value_int64(arguments[1])
        guard (1...15).contains(flags) else { throw .message("FLAGS parameter to json_valid() must be between 1 and 15") }
        if let bytes = JSONB.bytes(of: arguments[0]) {
            return sqlite3_result_int(call, flags & 4 != 0 || (flags & 8 != 0 && JSONB.fault(in: bytes) == nil) ? 1 : 0)
        }
        guard let text = try UnsafeRawBufferPointer.text(of: arguments[0]) else { return }
        var encoder = JSONBEncoder(text, into: SQLBytes(for: call))
        guard flags & 3 != 0, try encoder.encode() else { return sqlite3_result_int(call, 0) }
        sqlite3_result_int(call, flags & 2 == 0 && encoder.isJSON5 ? 0 : 1)
    }

    /// `json_error_position`: from 1, in characters of text and in bytes of JSONB.
    static func findFault(_ call: OpaquePointer?, _ value: OpaquePointer?) throws(CallFailure) {
        if let bytes = JSONB.bytes(of: value) { return sqlite3_result_int64(call, JSONB.fault(in: bytes).map { Int64($0 + 1) } ?? 0) }
        guard let text = try UnsafeRawBufferPointer.text(of: value) else { return }
        var encoder = JSONBEncoder(text, into: SQLBytes(for: call))
        if try encoder.encode() { return sqlite3_result_int(call, 0) }
        sqlite3_result_int64(call, Int64(1 + text.prefix(encoder.errorOffset).count { $0 & 0xC0 != 0x80 }))
    }

    // MARK: Calling the built-in functions

    /// Whether a text is the result of a JSON function. A parameter loses that mark, so the side connection has to parse the text again.
    private static func isMarkedAsJSON(_ value: OpaquePointer?) throws(CallFailure) -> Bool {
        guard sqlite3_value_subtype(value) == subtype, sqlite3_value_type(value) == SQLITE_TEXT else { return false }
        if let fault = UnsafeJSON.fault(in: value) { throw fault }
        return true
    }

    /// Evaluates a call without JSONB exactly as SQLite does, because indexes and generated columns hold its earlier results.
    static func passOn(_ call: OpaquePointer?, _ arguments: SQLArguments, to function: String) throws(CallFailure) {
        var terms: [String] = []
        for argument in arguments { terms.append(try isMarkedAsJSON(argument) ? "json(?)" : "?") }
        try SideConnection.evaluate("\(quoted(function))(\(terms.joined(separator: ", ")))", for: call) {
            (evaluation) throws(CallFailure) in
            for (place, argument) in arguments.enumerated() { try evaluation.bind(place + 1, .value(argument)) }
            let value = try evaluation.answer()
            sqlite3_result_value(call, value)
            if sqlite3_value_subtype(value) == subtype { sqlite3_result_subtype(call, subtype) }
        }
    }

    /// Evaluates a call of a built-in function whose arguments may be JSONB.
    ///
    /// - Parameter encodes: true for the `jsonb_…` variant.
    static func answer(_ call: OpaquePointer?, _ arguments: SQLArguments, as function: Function, encodes: Bool) throws(CallFailure) {
        if function.createsPaths, UnsafeJSON.refusesPaths(of: arguments, call) { return }
        // A path may refer to what an earlier pair inserted. An older SQLite sees that only if each pair is a separate call.
        var (rest, document) = (arguments[...], OpaquePointer?.none)
        defer { sqlite3_value_free(document) }
        while function.isEdit, rest.count > 3, rest.count % 2 == 1 {
            let edited = try evaluate(function, [document ?? rest.first ?? nil] + rest.dropFirst().prefix(2), call) {
                sqlite3_value_dup($0)
            }
            guard let edited else { throw .code(SQLITE_NOMEM) }
            sqlite3_value_free(document)
            (rest, document) = (rest.dropFirst(2), edited)
        }
        let last = document.map { [$0] + rest.dropFirst() } ?? Array(rest)
        try evaluate(function, last, call) { (value) throws(CallFailure) in
            let isJSON = sqlite3_value_subtype(value) == subtype
            if encodes, isJSON { return try encode(call, value) }
            sqlite3_result_value(call, value)
            if isJSON { sqlite3_result_subtype(call, subtype) }
        }
    }

    /// - Parameter body: receives the result, which is valid only during the call.
    static func evaluate<Result>(
        _ function: Function, _ arguments: [OpaquePointer?], _ call: OpaquePointer?, _ body: (OpaquePointer?) throws(CallFailure) -> Result
    ) throws(CallFailure) -> Result {
        var terms = arguments.map { _ in "?" }
        for (place, argument) in arguments.enumerated() where function.isValue(place) {
            terms[place] = try isMarkedAsJSON(argument) || JSONB.bytes(of: argument) != nil ? "json(?)" : "json_quote(?)"
        }
        return try SideConnection.evaluate("\(quoted(function.rawValue))(\(terms.joined(separator: ", ")))", for: call) {
            (evaluation) throws(CallFailure) in
            var text = SQLBytes(for: call)
            var firstBytes = 0
            for (place, argument) in arguments.enumerated() {
                text.removeAll()
                let isWritten = function.isDocument(place) || (function.isValue(place) && JSONB.bytes(of: argument) != nil)
                if function == .arrow || function == .longArrow, place == 1, sqlite3_value_type(argument) == SQLITE_INTEGER,
                    case let index = sqlite3_value_int64(argument), index < 0
                {
                    // A negative index counts from the end since SQLite 3.47.
                    for byte in "$[#\(max(index, -Int64(Int32.max)))]".utf8 { try text.append(byte: byte) }
                    try evaluation.bind(place + 1, .text(text.bytes))
                    continue
                }
                let hasPaths = function.isDocument(place) && arguments.count > 1
                guard isWritten, try write(argument, hasPlainLabels: hasPaths, to: &text, call) else {
                    try evaluation.bind(place + 1, .value(argument))
                    continue
                }
                if ContainerLabels.occur(in: text.bytes) { throw .malformedJSON }
                if place == 0 {
                    firstBytes = text.count
                } else if function == .patch {
                    let members = 1 + text.bytes.count { $0.equals(":") }
                    if let refusal = CallCostLimit.refusal(of: function.rawValue, bytes: firstBytes, times: members, "members") {
                        throw .message(refusal)
                    }
                }
                try evaluation.bind(place + 1, .text(text.bytes))
            }
            _ = consume text
            return try body(try evaluation.answer())
        }
    }

    /// The step function of `jsonb_group_array` and, with a label, of `jsonb_group_object`.
    static func gather(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        var row = SQLBytes(for: call)
        if arguments.count == 2 {
            // A row without a label is left out.
            guard let label = try UnsafeRawBufferPointer.text(of: arguments[0]) else { return try AggregateBuffer.add(row.bytes, to: call) }
            try SideConnection.evaluate("json_quote(?1)", for: call) { (evaluation) throws(CallFailure) in
                try evaluation.bind(1, .text(label))
                try append(try evaluation.answer(), to: &row, call)
            }
        }
        try evaluate(.quote, [arguments[arguments.count - 1]], call) { (value) throws(CallFailure) in try append(value, to: &row, call) }
        try AggregateBuffer.add(row.bytes, to: call)
        _ = consume row
    }

    private static func append(_ json: OpaquePointer?, to row: inout SQLBytes, _ call: OpaquePointer?) throws(CallFailure) {
        guard let text = try UnsafeRawBufferPointer.text(of: json) else { throw .malformedJSON }
        let encoder = try encoded(text, call)
        try row.append(encoder.output.bytes)
        _ = consume encoder
    }
}
