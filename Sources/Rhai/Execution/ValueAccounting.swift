/// Attaches memory charges to values. Every operation that creates or modifies a value calls this code, so the budget knows the size and
/// nesting of all live values, including temporaries.
extension ScriptBudget {
    /// The size of an allocation's header and of its `MemoryCharge`.
    private static let overhead = 96
    /// Swift keeps texts up to this length inside the value.
    private static let inlineText = 15
    private static let slot = MemoryLayout<ScriptValue>.stride
    /// A captured variable, and its entry in `CapturedVariables`.
    private static let capture = 160

    /// Accounts for a new value and for the new values inside it.
    ///
    /// - Returns: its depth.
    @discardableResult
    func admit(_ value: inout ScriptValue) -> Int {
        switch value {
        case .string(let text, nil) where text.utf8.count > Self.inlineText: value = .string(text, memoryCharge(text.utf8.count))
        case .blob(let bytes, nil): value = .blob(bytes, memoryCharge(bytes.capacity))
        case .sequence(.characters(let text), nil): value = .sequence(.characters(text), memoryCharge(text.utf8.count))
        case .object(let object, nil): value = .object(object, memoryCharge(object.bytes))
        case .function(let pointer) where pointer.memoryCharge == nil:
            let inner = max(pointer.captured.reduce(0) { max($0, $1.depth) }, pointer.curried.reduce(0) { max($0, $1.depth) })
            let bytes = Self.overhead + pointer.name.utf8.count + pointer.captured.count * Self.capture + pointer.curried.count * Self.slot
            pointer.memoryCharge = memoryCharge(bytes, depth: inner + 1)
            checkNesting(value)
        case .array(_, nil), .map(_, nil): break
        default: return value.depth
        }
        // Outside of the switch, whose copy of the value would make the storage shared.
        if value.memoryCharge == nil { admitContainer(&value) }
        return value.depth
    }

    /// Accounts for a value that was changed in place, without going over its items.
    ///
    /// - Parameter depth: that of the deepest item that was added or changed.
    func update(_ value: inout ScriptValue, holding depth: Int) {
        guard let bytes = Self.containerBytes(value), var memoryCharge = value.takeContainerReceipt() else {
            admit(&value)
            return
        }
        let depth = max(memoryCharge.depth, depth + 1)
        if isKnownUniquelyReferenced(&memoryCharge) {
            (memoryCharge.bytes, memoryCharge.depth) = (Self.overhead + bytes, depth)
        } else {
            // Other copies keep the old storage.
            memoryCharge = self.memoryCharge(bytes, depth: depth)
        }
        value.setContainerReceipt(memoryCharge)
        checkNesting(value)
    }

    /// Accounts for a value of which any item may have changed.
    func recount(_ value: inout ScriptValue) {
        value.setContainerReceipt(nil)
        admit(&value)
    }

    private func memoryCharge(_ bytes: Int, depth: Int = 0) -> MemoryCharge {
        MemoryCharge(self, bytes: Self.overhead + bytes, depth: depth)
    }

    private func admitContainer(_ value: inout ScriptValue) {
        var inner = 0
        _ = value.changeArray { items in for index in items.indices { inner = max(inner, admit(&items[index])) } }
        _ = value.changeMap { map in map.changeEach { inner = max(inner, admit(&$0)) } }
        value.setContainerReceipt(memoryCharge(Self.containerBytes(value) ?? 0, depth: inner + 1))
        checkNesting(value)
    }

    private static func containerBytes(_ value: ScriptValue) -> Int? {
        switch value {
        case .array(let items, _): items.capacity * slot
        case .map(let map, _): map.bytes
        default: nil
        }
    }

    // MARK: Nesting

    /// Recorded depths do not shrink when items are removed, so a value that seems too deep is measured before it is refused.
    private func checkNesting(_ value: ScriptValue) {
        guard value.depth > ScriptLimits.nesting, exceeded == nil else { return }
        var seen: Set<ObjectIdentifier> = []
        if measure(value, level: 0, &seen) > ScriptLimits.nesting { exceed(.nesting) }
    }

    /// Corrects the recorded depths. Shared storage is visited once, and a cycle ends at the captured variable that closes it.
    private func measure(_ value: ScriptValue, level: Int, _ seen: inout Set<ObjectIdentifier>) -> Int {
        if case .shared(let shared) = value {
            return seen.insert(ObjectIdentifier(shared)).inserted ? measure(shared.value, level: level, &seen) : 0
        }
        guard let memoryCharge = value.memoryCharge, memoryCharge.depth > 1, !seen.contains(ObjectIdentifier(memoryCharge)) else {
            return value.depth
        }
        if level >= ScriptLimits.nesting { exceed(.nesting) }
        guard exceeded == nil else { return memoryCharge.depth }
        var inner = 0
        for item in value.contents { inner = max(inner, measure(item, level: level + 1, &seen)) }
        seen.insert(ObjectIdentifier(memoryCharge))
        memoryCharge.depth = inner + 1
        return memoryCharge.depth
    }
}

extension ScriptValue {
    fileprivate var contents: [ScriptValue] {
        switch self {
        case .array(let items, _): items
        case .map(let map, _): Array(map.values.values)
        case .function(let pointer): pointer.captured + pointer.curried
        default: []
        }
    }

    fileprivate mutating func takeContainerReceipt() -> MemoryCharge? {
        defer { setContainerReceipt(nil) }
        return memoryCharge
    }

    fileprivate mutating func setContainerReceipt(_ memoryCharge: MemoryCharge?) {
        switch self {
        case .array(let items, _): self = .array(items, memoryCharge)
        case .map(let map, _): self = .map(map, memoryCharge)
        default: break
        }
    }
}
