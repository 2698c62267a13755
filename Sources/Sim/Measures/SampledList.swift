/// A bounded sample of a long sequence, made of evenly spaced runs of consecutive elements. A short sequence is kept in full.
///
/// The sequence is divided into stretches of equal length, and every `stride`-th stretch is kept. When the list is full, it drops every
/// second stretch and doubles the stride.
package struct SampledList<Element> {
    private let length: Int
    private let capacity: Int
    private var stride = 1
    /// The number of elements appended, including those that were dropped.
    package private(set) var count = 0
    /// The kept elements, in order.
    package private(set) var elements: [Element] = []

    /// - Parameters:
    ///   - length: the number of elements in a stretch.
    ///   - stretches: the maximum number of stretches to keep. Must be even.
    package init(stretches: Int, of length: Int) {
        precondition(stretches > 0 && stretches % 2 == 0 && length > 0, "the number of stretches must be positive and even")
        self.length = length
        capacity = stretches * length
    }

    /// Evaluates the element only if it is kept.
    package mutating func append(_ element: @autoclosure () -> Element) {
        defer { count += 1 }
        guard count / length % stride == 0 else { return }
        if elements.count == capacity {
            elements = Swift.stride(from: 0, to: capacity, by: 2 * length).flatMap { elements[$0..<($0 + length)] }
            stride *= 2
            guard count / length % stride == 0 else { return }
        }
        elements.append(element())
    }

    package var leftOut: Int { count - elements.count }

    /// The kept elements, split wherever elements were dropped.
    package var stretches: [ArraySlice<Element>] {
        guard stride > 1 else { return elements.isEmpty ? [] : [elements[...]] }
        return Swift.stride(from: 0, to: elements.count, by: length).map { elements[$0..<min(elements.count, $0 + length)] }
    }
}
