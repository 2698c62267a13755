/// A FIFO queue backed by an array, whose consumed front is reclaimed in batches. Position 0 is the next element to leave.
///
/// Its members are inlinable because other modules use it on hot paths.
public struct Queue<Element>: RandomAccessCollection {
    @usableFromInline var elements: [Element?] = []
    @usableFromInline var head = 0

    @inlinable public init() {}

    @inlinable public var startIndex: Int { 0 }
    @inlinable public var endIndex: Int { elements.count - head }
    @inlinable public subscript(position: Int) -> Element {
        guard position >= 0, let element = elements[head + position] else { preconditionFailure("queue index out of range") }
        return element
    }

    @inlinable public mutating func append(_ element: Element) { elements.append(element) }

    /// Removes and returns the first element; nil if the queue is empty.
    @inlinable @discardableResult
    public mutating func popFirst() -> Element? {
        guard head < elements.count else { return nil }
        let element = elements[head]
        elements[head] = nil
        head += 1
        // Compacting only when half of the array is consumed moves each element once on average.
        if head == elements.count {
            elements.removeAll(keepingCapacity: elements.capacity <= 64)
            head = 0
        } else if head >= 64, head * 2 >= elements.count {
            elements.removeFirst(head)
            head = 0
        }
        return element
    }

    /// Removes the element at `position`, moving those after it.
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
    /// Removes the elements in order and passes each to `body`. Elements are moved; a loop followed by `removeAll` would copy and then
    /// destroy each.
    @inlinable @inline(__always)
    package mutating func drain(_ body: (Element) throws -> Void) rethrows {
        // `Array.reverse` would copy the elements that it swaps.
        if count > 1 { withUnsafeMutableBufferPointer { $0.reverse() } }
        while let element = popLast() { try body(element) }
    }
}
