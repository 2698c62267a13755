/// Parses TOML 1.1 (https://toml.io/en/v1.1.0), which is a superset of TOML 1.0.
public enum TOMLParser {
    /// The maximum nesting of tables and arrays, and the maximum number of parts in a key.
    public static let depthLimit = 64

    /// - Throws: `TOMLError` with the position of the first error.
    public static func parse(_ text: String) throws(TOMLError) -> TOMLTable {
        var document = Document(scanner: TOMLScanner(text))
        try document.parse()
        return document.root.value
    }

    /// A table under construction. How it was defined determines what may still be added to it.
    private final class Node {
        enum Origin {
            /// Implied by a nested table, as `a` is by `[a.b]`. Its own header may follow.
            case implied
            /// `[a]`
            case header
            /// `a.b = 1` makes `a`; further dotted keys of the same section may follow.
            case dotted
            /// `{ … }`: complete.
            case inline
        }

        enum Content {
            case value(TOMLValue)
            case table(Node)
            /// `[[a]]`
            case tables([Node])
        }

        var origin: Origin
        var keys: [(name: String, line: Int)] = []
        /// Keyed by bytes, because TOML compares keys by code point, whereas Swift strings use canonical equivalence.
        private var contents: [[UInt8]: Content] = [:]

        init(_ origin: Origin) { self.origin = origin }

        subscript(key: String) -> Content? {
            get { contents[Array(key.utf8)] }
            set { contents[Array(key.utf8)] = newValue }
        }

        func insert(_ key: String, _ content: Content, line: Int) {
            keys.append((key, line))
            self[key] = content
        }

        var value: TOMLTable {
            TOMLTable(
                entries: keys.compactMap { key in
                    switch self[key.name] {
                    case .value(let value): .init(key: key.name, value: value, line: key.line)
                    case .table(let node): .init(key: key.name, value: .table(node.value), line: key.line)
                    case .tables(let nodes): .init(key: key.name, value: .array(nodes.map { .table($0.value) }), line: key.line)
                    case nil: nil
                    }
                })
        }
    }

    private struct Document {
        var scanner: TOMLScanner
        let root = Node(.header)

        mutating func parse() throws(TOMLError) {
            var current = root
            while true {
                try scanner.skipLines()
                guard let byte = scanner.next else { return }
                if byte == UInt8(ascii: "[") { current = try header() } else { try pair(into: current) }
                scanner.skipBlanks()
                try scanner.skipComment()
                guard try scanner.takeLineEnd() || scanner.isAtEnd else { throw scanner.error("expected the end of the line") }
            }
        }

        /// `a."b".c`, with its place.
        private mutating func keyPath() throws(TOMLError) -> (path: [String], start: Int) {
            let start = scanner.position
            var path = [try scanner.key()]
            scanner.skipBlanks()
            while scanner.take(UInt8(ascii: ".")) {
                guard path.count < depthLimit else { throw scanner.error("a key has more than \(depthLimit) parts") }
                scanner.skipBlanks()
                path.append(try scanner.key())
                scanner.skipBlanks()
            }
            return (path, start)
        }

        private mutating func header() throws(TOMLError) -> Node {
            let opening = scanner.position
            scanner.advance()
            let isArray = scanner.take(UInt8(ascii: "["))
            scanner.skipBlanks()
            let (path, start) = try keyPath()
            guard scanner.take(UInt8(ascii: "]")), !isArray || scanner.take(UInt8(ascii: "]")) else {
                throw scanner.error("the table header is not closed")
            }
            let line = scanner.line(at: opening)
            var node = root
            for name in path.dropLast() {
                switch node[name] {
                case .table(let next) where next.origin != .inline: node = next
                case .tables(let nodes): node = nodes[nodes.count - 1]
                case nil:
                    let next = Node(.implied)
                    node.insert(name, .table(next), line: line)
                    node = next
                case .table, .value: throw scanner.error("\(name) already has a value that is not a table", at: start)
                }
            }
            let name = path[path.count - 1]
            switch (node[name], isArray) {
            case (nil, false):
                let next = Node(.header)
                node.insert(name, .table(next), line: line)
                return next
            case (nil, true):
                let next = Node(.header)
                node.insert(name, .tables([next]), line: line)
                return next
            case (.tables(let nodes), true):
                let next = Node(.header)
                node[name] = .tables(nodes + [next])
                return next
            case (.table(let next), false) where next.origin == .implied:
                next.origin = .header
                return next
            case (.table, _), (.tables, _), (.value, _):
                throw scanner.error("\(path.joined(separator: ".")) is defined twice", at: start)
            }
        }

        /// `a.b = 1`. `depth` counts the values around it.
        private mutating func pair(into table: Node, depth: Int = 0) throws(TOMLError) {
            let (path, start) = try keyPath()
            guard scanner.take(UInt8(ascii: "=")) else { throw scanner.error("expected = after the key") }
            guard depth + path.count <= depthLimit else {
                throw scanner.error("more than \(depthLimit) nested tables", at: start)
            }
            scanner.skipBlanks()
            let line = scanner.line(at: start)
            var node = table
            for name in path.dropLast() {
                switch node[name] {
                case .table(let next) where next.origin == .dotted: node = next
                case nil:
                    let next = Node(.dotted)
                    node.insert(name, .table(next), line: line)
                    node = next
                case .table, .tables, .value: throw scanner.error("\(name) is already defined and cannot be extended here", at: start)
                }
            }
            let name = path[path.count - 1]
            guard node[name] == nil else { throw scanner.error("\(path.joined(separator: ".")) is defined twice", at: start) }
            node.insert(name, try content(depth: depth + path.count - 1), line: line)
        }

        private mutating func content(depth: Int) throws(TOMLError) -> Node.Content {
            if scanner.next == UInt8(ascii: "{") { return .table(try inlineTable(depth: depth + 1)) }
            return .value(try value(depth: depth))
        }

        private mutating func value(depth: Int) throws(TOMLError) -> TOMLValue {
            switch scanner.next {
            case UInt8(ascii: "\""), UInt8(ascii: "'"): return .string(try scanner.string())
            case UInt8(ascii: "["): return .array(try array(depth: depth + 1))
            case UInt8(ascii: "{"): return .table(try inlineTable(depth: depth + 1).value)
            default: return try scanner.scalar()
            }
        }

        private mutating func array(depth: Int) throws(TOMLError) -> [TOMLValue] {
            guard depth <= depthLimit else { throw scanner.error("more than \(depthLimit) nested arrays and tables") }
            let opening = scanner.position
            scanner.advance()
            var elements: [TOMLValue] = []
            while true {
                try scanner.skipLines()
                guard !scanner.isAtEnd else { throw scanner.error("the array is not closed", at: opening) }
                if scanner.take(UInt8(ascii: "]")) { return elements }
                elements.append(try value(depth: depth))
                try scanner.skipLines()
                if scanner.take(UInt8(ascii: ",")) { continue }
                guard scanner.take(UInt8(ascii: "]")) else { throw scanner.error("expected a comma or the end of the array") }
                return elements
            }
        }

        private mutating func inlineTable(depth: Int) throws(TOMLError) -> Node {
            guard depth <= depthLimit else { throw scanner.error("more than \(depthLimit) nested arrays and tables") }
            let opening = scanner.position
            scanner.advance()
            let table = Node(.header)
            while true {
                try scanner.skipLines()
                guard !scanner.isAtEnd else { throw scanner.error("the inline table is not closed", at: opening) }
                if scanner.take(UInt8(ascii: "}")) { break }
                try pair(into: table, depth: depth)
                try scanner.skipLines()
                if scanner.take(UInt8(ascii: ",")) { continue }
                guard scanner.take(UInt8(ascii: "}")) else { throw scanner.error("expected a comma or the end of the table") }
                break
            }
            close(table)
            return table
        }

        /// Nothing may be added to an inline table, nor to the tables in it.
        private func close(_ table: Node) {
            table.origin = .inline
            for key in table.keys {
                if case .table(let inner) = table[key.name], inner.origin != .inline { close(inner) }
            }
        }
    }
}
