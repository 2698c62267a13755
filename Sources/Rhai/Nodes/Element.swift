/// A part of a string, integer or blob that a script addresses by index. It is a separate value, which must be written back after
/// modification.
struct Element {
    private enum Kind { case character, slice, byte, bit, field }

    var value: ScriptValue
    private let kind: Kind
    private let part: Range<Int>

    private init(_ kind: Kind, _ value: ScriptValue, _ part: Range<Int>) {
        self.kind = kind
        self.value = value
        self.part = part
    }

    init(of whole: ScriptValue, _ index: ScriptValue, _ run: ScriptRun, _ step: ChainNode.Step) throws(Unwind) {
        switch (whole, index) {
        case (.string(let text, _), .int(let index)):
            let characters = Array(text.unicodeScalars)
            guard let place = offset(index, in: characters.count) else {
                throw run.outOfBounds(.stringBounds, index, characters.count, step.position)
            }
            self.init(.character, .character(characters[place]), place..<(place + 1))
        case (.string(let text, _), .range(let range)):
            let part = Element.clip(range, text.unicodeScalars.count)
            let slice = text.part(start: Int64(part.lowerBound), length: Int64(part.count))
            self.init(.slice, try run.admitted(.string(slice), step.position), part)
        case (.blob(let bytes, _), .int(let index)):
            guard let place = offset(index, in: bytes.count) else {
                throw run.outOfBounds(.arrayBounds, index, bytes.count, step.position)
            }
            self.init(.byte, .int(Int64(bytes[place])), place..<(place + 1))
        case (.int(let number), .int(let index)):
            guard let place = offset(index, in: 64) else { throw run.outOfBounds(.bitFieldBounds, index, 64, step.position) }
            self.init(.bit, .bool(number >> Int64(place) & 1 == 1), place..<(place + 1))
        case (.int(let number), .range(let range)):
            let part = try Element.field(range, run, step.position)
            self.init(.field, .int(number >> Int64(part.lowerBound) & Element.mask(part.count)), part)
        case (.map, _): throw run.mismatch(index.typeName, "string", step.position)
        case (.array, _), (.string, _), (.blob, _), (.int, _): throw run.mismatch(index.typeName, "i64", step.position)
        default:
            let text = "\(whole.typeName) [\(index.typeName)]"
            throw run.fail(.indexingType, "Indexer unavailable: \(text)", step.sign, details: [("type", .text(text))])
        }
    }

    /// Clamps a range to a string.
    private static func clip(_ range: ScriptRange, _ length: Int) -> Range<Int> {
        func offset(_ index: Int64) -> Int { index >= 0 ? Int(min(index, Int64(length))) : max(0, length - Int(clamping: index.magnitude)) }
        let start = offset(range.start)
        let end = range.isClosed && range.end < .max ? offset(range.end >= 0 || range.end < -1 ? range.end + 1 : .max) : offset(range.end)
        return start..<max(start, end)
    }

    private static func field(_ range: ScriptRange, _ run: ScriptRun, _ position: ScriptPosition) throws(Unwind) -> Range<Int> {
        let end = range.end == .max ? 64 : range.isClosed ? range.end + 1 : range.end
        for index in [range.start, end] where !(0...64).contains(index) || (index == 64 && index == range.start) {
            throw run.outOfBounds(.bitFieldBounds, index == end && range.isClosed ? index - 1 : index, 64, position)
        }
        return Int(range.start)..<Int(max(range.start, end))
    }

    private static func mask(_ count: Int) -> Int64 { count >= 64 ? -1 : (1 << Int64(count)) &- 1 }

    func isChanged(from before: ScriptValue) -> Bool {
        switch (before, value) {
        case (.character(let old), .character(let new)): old != new
        case (.string(let old, _), .string(let new, _)): !old.hasSameBytes(as: new)
        case (.int(let old), .int(let new)): old != new
        case (.bool(let old), .bool(let new)): old != new
        default: true
        }
    }

    /// Writes the element back into its container. The value must have the same type.
    func store(in whole: inout ScriptValue, _ run: ScriptRun, _ position: ScriptPosition) throws(Unwind) {
        switch (kind, whole, value) {
        case (.character, .string(let text, _), .character(let new)):
            var characters = Array(text.unicodeScalars)
            characters[part.lowerBound] = new
            whole = try run.admitted(.string(String(String.UnicodeScalarView(characters))), position)
        case (.slice, .string(let text, _), _):
            var characters = Array(text.unicodeScalars)
            characters.replaceSubrange(part, with: Array(value.text.unicodeScalars))
            whole = try run.admitted(.string(String(String.UnicodeScalarView(characters))), position)
        case (.byte, .blob(var bytes, _), .int(let new)):
            bytes[part.lowerBound] = UInt8(truncatingIfNeeded: new)
            whole = try run.admitted(.blob(bytes), position)
        case (.bit, .int(let number), .bool(let isSet)):
            let bit = Int64(1) << Int64(part.lowerBound)
            whole = .int(isSet ? number | bit : number & ~bit)
        case (.field, .int(let number), .int(let new)):
            let mask = Element.mask(part.count) << Int64(part.lowerBound)
            whole = .int(number & ~mask | new << Int64(part.lowerBound) & mask)
        default:
            let wanted = [Kind.character: "char", .byte: "INT", .bit: "bool"][kind] ?? "integer"
            throw run.mismatch(value.typeName, wanted, position)
        }
    }
}
