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
        subcommands: [KeyValueGet.self, KeyValuePut.self, KeyValueDelete.self, KeyValueList.self])
}

/// The command `patina kv get`.
struct KeyValueGet: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the value of a key.",
        discussion: "In a pipe, the output is exactly the value, without a final newline. The exit code is 1 if the key does not exist.")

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
        // Consul's API could not address such a key.
        var segments = key.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map { Array($0) }
        if segments.count > 1, segments.last == [] { segments.removeLast() }
        guard !segments.contains(where: { [[], [0x2E], [0x2E, 0x2E]].contains($0) }),
            !key.unicodeScalars.contains(where: { $0.value < 0x20 || $0.value == 0x7F || $0 == "\u{FFFD}" })
        else {
            throw ValidationError(
                "A key must be UTF-8 without control characters, and have no leading slash and no empty, '.' or '..' part.")
        }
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

extension AgentClient {
    fileprivate func commit(_ statements: [Statement]) throws {
        do throws(AgentClientError) { _ = try wait(for: .execute(statements, ExecuteOptions())) } catch { throw Failure(error) }
    }

    /// Runs a query of `KeyValueTable`. The cell is nil if the query selects only keys.
    fileprivate func forEachKey(of query: Statement, _ body: ([UInt8], KeyValueCell?) -> Void) throws {
        var code: ErrorCode?
        do throws(AgentClientError) {
            let rows = try rows(of: query, timeout: nil, code: &code)
            while let row = try rows.next() {
                if case .text(let key)? = row.first { body(key, row.dropFirst().first.flatMap { KeyValueCell(stored: $0) }) }
            }
        } catch {
            // The first write creates the table.
            if code != .noSuchTable { throw Failure(error) }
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
