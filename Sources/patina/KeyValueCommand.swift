import PatinaClient
import PatinaCommandLine
import PatinaHost
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaServices

/// The command group `patina kv`.
struct KeyValueCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kv", abstract: "Read and write the key-value store.",
        discussion: "These are the keys of Consul's KV API. The commands use the HTTP API, so they also work if the Consul API is off. "
            + "See docs/guides/key-value-store.md.",
        subcommands: [KeyValueGet.self, KeyValuePut.self, KeyValueDelete.self, KeyValueList.self, KeyValueExport.self, KeyValueImport.self])
}

/// The command `patina kv get`.
struct KeyValueGet: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the value of a key.",
        discussion: "In a pipe, the output is exactly the value, without a final newline. The exit code is 1 if the key does not exist, "
            + "or if the agent is out of date and cannot tell.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("The key.", valueName: "key"))
    var key: String

    @OptionGroup var format: FormatOptions

    func run() throws {
        var isFound = false
        try global.syncedClient(authentication).forEachKey(of: KeyValueTable.query(key: Array(key.utf8))) { key, cell in
            guard let cell else { return }
            isFound = true
            if var printer = RowPrinter(keysAs: format) { return printer.add(cell.row(key: key, format)) }
            Output.bytes(cell.value)
            if Output.isTerminal { Output.line("") }
        }
        guard isFound else { throw Failure("the key \(key) does not exist") }
        Output.flush()
    }
}

/// The command `patina kv list`.
struct KeyValueList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List keys, one per line.", discussion: "With --json or --csv, each has its flags and value.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("List only the keys that start with this text.", valueName: "prefix"))
    var prefix: String?

    @OptionGroup var format: FormatOptions

    func run() throws {
        let query = KeyValueTable.query(prefix: Array((prefix ?? "").utf8), withValues: format.isChosen)
        var printer = RowPrinter(keysAs: format)
        try global.syncedClient(authentication).forEachKey(of: query) { key, cell in
            if let cell { printer?.add(cell.row(key: key, format)) } else { Output.record(String(decoding: key, as: UTF8.self)) }
        }
        Output.flush()
    }
}

/// The command `patina kv put`.
struct KeyValuePut: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put", abstract: "Set the value of a key.",
        discussion: "The command returns when the local agent has committed. Of concurrent writes to a key, the latest wins.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("The key.", valueName: "key"))
    var key: String

    @Argument(help: ArgumentHelp("The value.", valueName: "value"))
    var value: String?

    @Option(help: ArgumentHelp("A file with the value, instead of the argument; '-' for standard input.", valueName: "path"))
    var file: String?

    @Option(help: ArgumentHelp("An unsigned 64-bit number to store with the value. (default: 0)", valueName: "number"))
    var flags: String?

    func validate() throws {
        guard (value == nil) != (file == nil) else { throw ValidationError("Give either a value or --file.") }
        guard UInt64(flags ?? "0") != nil else { throw ValidationError("--flags must be a number from 0 to \(UInt64.max).") }
        guard KeyValuePair.isValid(key: key) else { throw ValidationError("A key \(KeyValuePair.keyRule).") }
    }

    func run() throws {
        let cell = KeyValueCell(try file.map(Self.read) ?? Array((value ?? "").utf8), flags: UInt64(flags ?? "0") ?? 0)
        guard cell.value.count <= KeyValueTable.valueBytes else {
            throw Failure("the value is over the limit of \(KeyValueTable.valueBytes) bytes")
        }
        try global.syncedClient(authentication).commit(KeyValueTable.write(cell, to: Array(key.utf8), now: unixMilliseconds()))
    }

    private static func read(_ path: String) throws -> [UInt8] {
        do throws(SystemError) { return try Files.read(path == "-" ? "/dev/stdin" : path, limit: KeyValueTable.valueBytes) } catch {
            throw Failure("cannot read the value from \(path): \(error.reason)")
        }
    }
}

/// The command `patina kv delete`.
struct KeyValueDelete: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a key, or all keys with a prefix.", discussion: "A key that does not exist is no error.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("The key, or with --recurse the prefix.", valueName: "key"))
    var key: String

    @Flag(help: "Delete all keys that start with the argument.")
    var recurse = false

    func validate() throws { if key.isEmpty, !recurse { throw ValidationError("The key is empty. To delete all keys, add --recurse.") } }

    func run() throws {
        let (key, now) = (Array(key.utf8), unixMilliseconds())
        try global.syncedClient(authentication)
            .commit(recurse ? [KeyValueTable.deletion(ofPrefix: key, now: now)] : KeyValueTable.write(nil, to: key, now: now))
    }
}

/// The command `patina kv export`.
struct KeyValueExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Print keys with their flags and values as JSON.",
        discussion: "The format is that of `consul kv export`, with values in Base64.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("Export only the keys that start with this text.", valueName: "prefix"))
    var prefix: String?

    func run() throws {
        // No key starts with a slash, and Consul's command ignores one.
        let prefix = Array((prefix ?? "").utf8.trimmingPrefix("/".utf8))
        var isEmpty = true
        try global.syncedClient(authentication).forEachKey(of: KeyValueTable.query(prefix: prefix)) { key, cell in
            guard let cell else { return }
            var writer = JSONWriter()
            writer.raw(isEmpty ? "[" : ",")
            writer.raw("\n\t{\n\t\t\"key\": ")
            writer.text(key)
            writer.plain(",\n\t\t\"flags\": \(cell.flags),\n\t\t\"value\": \"\(Base64.text(cell.value))\"\n\t}")
            Output.bytes(writer.take())
            isEmpty = false
        }
        Output.line(isEmpty ? "[]" : "\n]")
    }
}

/// The command `patina kv import`.
struct KeyValueImport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Set the keys of a file from `patina kv export` or `consul kv export`.",
        discussion: "Nothing is written unless the whole file is valid. Other keys stay as they are. A large file takes several "
            + "transactions, and an interrupted import can be repeated.")

    private static let fileBytes = 256 << 20
    /// The limits of one transaction, which keep its request small. A larger value has a transaction of its own.
    private static let batchKeys = 500
    private static let batchBytes = 256 << 10

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Argument(help: ArgumentHelp("The file; '-' for standard input.", valueName: "path"))
    var file: String

    func run() throws {
        let pairs = try read()
        let client = try global.syncedClient(authentication)
        var rest = pairs[...]
        while !rest.isEmpty {
            var bytes = 0
            let fitting = rest.prefix(Self.batchKeys).prefix { pair in
                bytes += pair.key.utf8.count + pair.cell.value.count
                return bytes <= Self.batchBytes
            }
            let (batch, now) = (rest.prefix(max(1, fitting.count)), unixMilliseconds())
            do { try client.commit(batch.flatMap { KeyValueTable.write($0.cell, to: Array($0.key.utf8), now: now) }) } catch {
                throw Failure("the import stopped after \(pairs.count - rest.count) of \(pairs.count) keys: \(error)")
            }
            rest = rest.dropFirst(batch.count)
        }
        Output.line("imported \(pairs.count) \(pairs.count == 1 ? "key" : "keys")")
    }

    private func read() throws -> [KeyValuePair] {
        func failure(_ reason: String) -> Failure { Failure("cannot import \(file == "-" ? "standard input" : file): \(reason)") }
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try Files.read(file == "-" ? "/dev/stdin" : file, limit: Self.fileBytes) } catch {
            throw failure(error.reason)
        }
        let document: JSONValue
        do throws(JSONError) { document = try JSONValue(json: bytes) } catch { throw failure("\(error)") }
        guard let entries = document.array else { throw failure("expected a JSON array, as `consul kv export` writes it") }
        return try entries.enumerated().map { index, entry in
            let pair: KeyValuePair
            do throws(KeyValueError) { pair = try KeyValuePair(json: entry) } catch { throw failure("entry \(index + 1): \(error.reason)") }
            guard KeyValuePair.isValid(key: pair.key) else {
                throw failure("entry \(index + 1): the key \(pair.quotedKey) \(KeyValuePair.keyRule)")
            }
            return pair
        }
    }
}

extension AgentClient {
    fileprivate func commit(_ statements: [Statement]) throws {
        do throws(AgentClientError) { _ = try wait(for: .execute(statements, ExecuteOptions())) } catch { throw Failure(error) }
    }

    /// Runs a query of `KeyValueTable`. The cell is nil if the query selects only keys.
    fileprivate func forEachKey(of query: Statement, _ body: ([UInt8], KeyValueCell?) -> Void) throws {
        try refusingUncertainAbsence(of: "such a key") {
            var (code, isFound) = (nil as ErrorCode?, false)
            do throws(AgentClientError) {
                let rows = try rows(of: query, timeout: nil, code: &code)
                while let row = try rows.next() {
                    guard case .text(let key)? = row.first else { continue }
                    isFound = true
                    body(key, row.dropFirst().first.flatMap { KeyValueCell(stored: $0) })
                }
            } catch {
                // The first write creates the table.
                if code != .noSuchTable { throw Failure(error) }
            }
            return isFound
        }
    }
}

extension RowPrinter {
    /// A printer for `--json` or `--csv`; nil without these options.
    fileprivate init?(keysAs format: FormatOptions) {
        guard format.isChosen, let form = format.form else { return nil }
        self.init(form, columns: ["key", "flags", "value"])
    }
}

extension KeyValueCell {
    fileprivate func row(key: [UInt8], _ format: FormatOptions) -> [JSONValue] {
        let form = format.form ?? .table
        return [
            CellText.cell(.text(key), for: form), .unsigned(flags), CellText.cell(text == nil ? .blob(value) : .text(value), for: form),
        ]
    }
}
