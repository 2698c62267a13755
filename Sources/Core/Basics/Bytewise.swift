// Swift's `==`, `Set` and `Dictionary` treat canonically equivalent strings as equal, such as "é" and "e" with a combining accent. For
// SQLite they are different names, literals and statements. Code that compares such text uses `===` and the types of this file.

/// Text, or a container of text, that can be compared by its UTF-8 bytes.
@usableFromInline package protocol BytewiseHashable: Sendable {
    func isBytewiseEqual(to other: Self) -> Bool
    func hashBytes(into hasher: inout Hasher)
}

/// True if both texts have the same bytes.
@inlinable package func === <Text: BytewiseHashable>(left: Text, right: Text) -> Bool { left.isBytewiseEqual(to: right) }

@inlinable package func !== <Text: BytewiseHashable>(left: Text, right: Text) -> Bool { !left.isBytewiseEqual(to: right) }

extension String: BytewiseHashable {
    @inlinable package func isBytewiseEqual(to other: String) -> Bool {
        // `==` is faster than a loop over the bytes, and exact for ASCII strings of equal length.
        utf8.count == other.utf8.count && self == other && (utf8.count == utf16.count || utf8.elementsEqual(other.utf8))
    }

    @inlinable package func hashBytes(into hasher: inout Hasher) {
        var text = self
        text.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        // UTF-8 has no such byte, so it separates consecutive strings.
        hasher.combine(0xFF as UInt8)
    }
}

extension Optional: BytewiseHashable where Wrapped: BytewiseHashable {
    @inlinable package func isBytewiseEqual(to other: Self) -> Bool {
        switch (self, other) {
        case (let left?, let right?): left === right
        case (nil, nil): true
        default: false
        }
    }

    @inlinable package func hashBytes(into hasher: inout Hasher) { self?.hashBytes(into: &hasher) }
}

extension Array: BytewiseHashable where Element: BytewiseHashable {
    @inlinable package func isBytewiseEqual(to other: Self) -> Bool { count == other.count && elementsEqual(other) { $0 === $1 } }

    @inlinable package func hashBytes(into hasher: inout Hasher) { for element in self { element.hashBytes(into: &hasher) } }
}

extension Collection where Element: BytewiseHashable {
    @inlinable package func containsBytewise(_ text: Element) -> Bool { contains { $0 === text } }

    @inlinable package func bytewiseIndex(of text: Element) -> Index? { firstIndex { $0 === text } }
}

/// Text that equals only text with the same bytes. As a property wrapper, it makes a type's synthesised `==` exact.
@usableFromInline @propertyWrapper
package struct Bytewise<Text: BytewiseHashable>: Hashable, Sendable {
    @usableFromInline package var wrappedValue: Text

    @inlinable package init(wrappedValue: Text) { self.wrappedValue = wrappedValue }

    @inlinable package init(_ text: Text) { wrappedValue = text }

    @inlinable package static func == (left: Self, right: Self) -> Bool { left.wrappedValue === right.wrappedValue }

    @inlinable package func hash(into hasher: inout Hasher) { wrappedValue.hashBytes(into: &hasher) }
}

extension Bytewise: Comparable where Text == String {
    /// Swift's order, in which the bytes break ties. Audits and fingerprints depend on it, so it must be the same in all releases.
    @inlinable package static func < (left: Self, right: Self) -> Bool {
        let (left, right) = (left.wrappedValue, right.wrappedValue)
        return left == right ? left.utf8.lexicographicallyPrecedes(right.utf8) : left < right
    }
}
