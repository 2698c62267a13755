/// A dictionary keyed by file path that preserves creation order, so that iteration is deterministic.
///
/// Lookup is linear, because a disk has only a handful of files.
public struct NamedFiles<Content> {
    /// The content is nil only while `subscript` is being written to.
    private var entries: [(path: String, content: Content?)] = []

    public init() {}

    /// The value for a path, if any. Setting nil removes the entry.
    public subscript(path: String) -> Content? {
        get { index(of: path).flatMap { entries[$0].content } }
        // Modify in place, so that writing one page does not copy the file.
        _modify {
            let index = index(of: path) ?? entries.count
            if index == entries.count { entries.append((path, nil)) }
            defer { if entries[index].content == nil { entries.remove(at: index) } }
            yield &entries[index].content
        }
    }

    public var isEmpty: Bool { entries.isEmpty }

    public func mapValues<Other>(_ transform: (Content) -> Other) -> NamedFiles<Other> {
        var mapped = NamedFiles<Other>()
        mapped.entries = entries.map { ($0.path, $0.content.map(transform)) }
        return mapped
    }

    package mutating func removeAll() { entries.removeAll() }

    private func index(of path: String) -> Int? { entries.firstIndex { $0.path == path } }
}

extension NamedFiles: Sequence {
    public struct Iterator: IteratorProtocol {
        fileprivate var entries: IndexingIterator<[(path: String, content: Content?)]>

        public mutating func next() -> (path: String, content: Content)? {
            guard let (path, content) = entries.next(), let content else { return nil }
            return (path, content)
        }
    }

    public func makeIterator() -> Iterator { Iterator(entries: entries.makeIterator()) }
}

extension NamedFiles: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral elements: (String, Content)...) {
        for (path, content) in elements { self[path] = .some(content) }
    }
}

extension NamedFiles: Equatable where Content: Equatable {
    /// The same files with the same content, created in the same order.
    public static func == (one: Self, other: Self) -> Bool {
        one.entries.elementsEqual(other.entries) { $0.path == $1.path && $0.content == $1.content }
    }
}
