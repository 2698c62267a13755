import PatinaJSON

/// Tests whether one JSON document contains another.
extension CountedJSON {
    /// Upper estimate of the bytes that an entry of a dictionary takes, beside those of its key.
    private static let entryBytes = 96

    /// True when each member of the selector is in the object, with a value that contains it in turn. Anything but objects has to be
    /// equal, arrays element by element; 1 and 1.0 differ.
    ///
    /// Texts are compared by their bytes, as in Corrosion. Comparing strings would normalize them, which can take quadratic time.
    func contains(_ object: JSONValue, _ selector: JSONValue, exactly: Bool = false) throws(StoreError) -> Bool {
        switch (selector, object) {
        case (.object(let members), .object(let others)):
            // For a duplicate key only the last member counts.
            let (wanted, present) = (try places(of: members), try places(of: others))
            if exactly, wanted.count != present.count { return false }
            for (place, member) in members.enumerated() {
                let key = Array(member.key.utf8)
                guard wanted[key] == place else { continue }
                guard let found = present[key], try contains(others[found].value, member.value, exactly: exactly) else { return false }
            }
            return true
        case (.array(let elements), .array(let others)):
            guard elements.count == others.count else { return false }
            for (element, other) in zip(elements, others) where try !contains(other, element, exactly: true) { return false }
            return true
        case (.string(let text), .string(let other)): return text.utf8.elementsEqual(other.utf8)
        default: return selector == object
        }
    }

    private func places(of members: [JSONValue.Member]) throws(StoreError) -> [[UInt8]: Int] {
        var places: [[UInt8]: Int] = [:]
        for (place, member) in members.enumerated() {
            try memory.add(Self.entryBytes + member.key.utf8.count)
            places[Array(member.key.utf8)] = place
        }
        return places
    }
}
