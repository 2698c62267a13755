/// First in, first out, on an array whose front is given back in strides. Position 0 is the next to leave.
///
/// Its members are inlinable because the hot paths of other modules are made of them.
public struct Queue<Element>: RandomAccessCollection {
    @usableFromInline var elements: [Element?] = []
    @usableFromInline var head = 0

    @inlinable public init() {}

    @inlinable public var startIndex: Int { 0 }
    @inlinable public var endIndex: Int { elements.count - head }
    @inlinable public subscript(position: Int) -> Element {
        guard position >= 0, let element = elements[head + position] else { preconditionFailure("a queue has no element there") }
        return element
    }

    @inlinable public mutating func append(_ element: Element) { elements.append(element) }

    /// Takes the first element; nil when there is none.
    @inlinable @discardableResult
    public mutating func popFirst() -> Element? {
        guard head < elements.count else { return nil }
        let element = elements[head]
        elements[head] = nil
        head += 1
        // Moving the rest only once half is empty makes each element move once on average.
        if head == elements.count {
            elements.removeAll(keepingCapacity: elements.capacity <= 64)
            head = 0
        } else if head >= 64, head * 2 >= elements.count {
            elements.removeFirst(head)
            head = 0
        }
        return element
    }

    /// Takes an element out of the middle, which moves those behind it.
    @inlinable @discardableResult
    public mutating func remove(at position: Int) -> Element {
        let element = self[position]
        elements.remove(at: head + position)
        return element
    }

    @inlinable public mutating func removeAll() { self = Queue() }
}

extension Queue: Sendable where Element: Sendable {}

extension Array {
    /// Takes the elements out in order. Each is moved, where a loop would copy it and `removeAll` then destroy it.
    @inlinable @inline(__always)
    package mutating func drain(_ body: (Element) throws -> Void) rethrows {
        // An array would copy what it swaps.
        if count > 1 { withUnsafeMutableBufferPointer { $0.reverse() } }
        while let element = popLast() { try body(element) }
    }
}
