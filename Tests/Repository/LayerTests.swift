// Goal: the folders of a module form layers, so that a reader can start at the bottom and dependency cycles do not return.
// Method: every type that a file names must be declared in the file's own folder or in a lower one. Layers.txt gives the order.
// Members that an extension in a higher folder adds to a lower type are not traced.

import Testing

enum Layers {
    /// The order of folders by module, from lines such as `Store: Clock Merge .`.
    static func parse(_ text: String) -> [String: [String]] {
        let lines = text.split(separator: "\n").filter { !$0.hasPrefix("#") }.map { $0.split { $0 == ":" || $0 == " " }.map(String.init) }
        return Dictionary(lines.map { ($0[0], Array($0.dropFirst())) }, uniquingKeysWith: +)
    }

    /// - Parameter module: the module's folder below `Sources`, which contains all of `files`.
    static func check(module: String, files: [RepositoryFile], order: [String]) -> [Violation] {
        let folders = files.map { file in
            let parts = file.path.dropFirst("Sources/\(module)/".count).split(separator: "/")
            return parts.count > 1 ? String(parts[0]) : "."
        }
        let existing = Set(folders).sorted()
        guard existing.count > 1 else { return [] }
        guard existing == order.sorted() else {
            let message = "\(module) must list each of its folders once: \(existing.joined(separator: " "))"
            return [Violation(path: "Tests/Repository/Layers.txt", line: 1, message: message)]
        }
        let layers = folders.compactMap(order.firstIndex)
        let code = files.map(\.codeLines)
        var layerOfType: [String: Int] = [:]
        // Nested and private types can have the name of a top-level type in another folder.
        var declaredIn: [Set<String>] = order.map { _ in [] }
        for (lines, layer) in zip(code, layers) {
            for line in lines {
                if let name = TypeNames.declared(line) { layerOfType[name] = layer }
                if let name = declaration(in: line) { declaredIn[layer].insert(name) }
            }
        }
        return files.indices.flatMap { file in
            code[file].enumerated().flatMap { index, line in
                unqualifiedNames(in: line).compactMap { name -> Violation? in
                    guard let layer = layerOfType[name], layer > layers[file], !declaredIn[layers[file]].contains(name) else { return nil }
                    let message = "\(name) is in the higher layer \(order[layer]): move the type down, or this code up"
                    return Violation(path: files[file].path, line: index + 1, message: message)
                }
            }
        }
    }

    private static let keywords = ["struct ", "class ", "enum ", "actor ", "protocol ", "typealias ", "associatedtype "]

    private static func declaration(in line: Substring) -> String? {
        guard let keyword = keywords.first(where: line.has), let range = line.firstRange(of: keyword) else { return nil }
        return String(line[range.upperBound...].prefix { $0.isLetter || $0.isNumber || $0 == "_" })
    }

    /// The capitalised identifiers that do not follow a dot.
    private static func unqualifiedNames(in line: Substring) -> [String] {
        var names: [String] = []
        var name: [UInt8] = []
        var isAtBoundary = true
        for byte in Array(line.utf8) + [32] {
            let isUppercase = byte >= 65 && byte <= 90
            let isWordPart = isUppercase || byte >= 97 && byte <= 122 || byte >= 48 && byte <= 57 || byte == 95
            if isWordPart, !name.isEmpty || isAtBoundary && isUppercase {
                name.append(byte)
            } else if !name.isEmpty {
                names.append(String(decoding: name, as: UTF8.self))
                name = []
            }
            isAtBoundary = !isWordPart && byte != UInt8(ascii: ".")
        }
        return names
    }
}

@Suite struct LayerTests {
    @Test("repository: the folders of a module form layers", arguments: PackageModule.all.map(\.folder))
    func layers(module: String) throws {
        let order = Layers.parse(try #require(Tree.file("Tests/Repository/Layers.txt")).text)[module] ?? []
        #expect(Layers.check(module: module, files: Tree.files(below: "Sources/\(module)", suffix: ".swift"), order: order) == [])
    }

    private static let files = [
        RepositoryFile(path: "Sources/Shop/Shop.swift", text: "struct Shop {\n    var cart: Cart\n}\nenum State {}\n"),
        RepositoryFile(
            path: "Sources/Shop/Cart/Cart.swift",
            text: "/// Part of a Shop.\nstruct Cart {\n    enum State {}\n    var state: State\n    var other: Mall.Shop\n}\n"),
    ]

    @Test("layers: comments, qualified names and nested types do not count as uses")
    func downward() {
        let order = Layers.parse("# A comment.\n\nShop: Cart .\n")
        #expect(order == ["Shop": ["Cart", "."]])
        #expect(Layers.check(module: "Shop", files: Self.files, order: ["Cart", "."]) == [])
    }

    @Test("layers: the use of a type from a higher layer is reported")
    func upward() {
        let found = Layers.check(module: "Shop", files: Self.files, order: [".", "Cart"])
        #expect(found.map { "\($0.path):\($0.line)" } == ["Sources/Shop/Shop.swift:2"])
    }

    @Test("layers: a folder that is not listed is reported")
    func unlisted() {
        #expect(Layers.check(module: "Shop", files: Self.files, order: ["."]).count == 1)
    }
}
