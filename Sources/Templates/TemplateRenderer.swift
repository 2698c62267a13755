import Glibc
import PatinaCore
import PatinaIO
import PatinaRhai

/// Renders one template, and parses it again whenever its file has changed.
final class TemplateRenderer {
    let rule: TemplateRule
    private let pool: ScriptMemoryPool?
    private var program: (text: String, program: ScriptProgram)?
    /// The source files of the last rendering, with their state before it read them.
    private var files: [String: FileStamp] = [:]

    /// Warnings about constructs that are valid but probably unintended. Each position is reported once.
    private(set) var warnings: [String] = []
    /// How many of them are kept.
    private static let warningsMaximum = 20

    /// - Parameter pool: the memory that it shares with templates on other threads.
    init(_ rule: TemplateRule, pool: ScriptMemoryPool? = nil) {
        self.rule = rule
        self.pool = pool
    }

    /// True if a source file has changed since the last rendering.
    var hasChangedFiles: Bool { files.contains { FileStamp($0.key) != $0.value } }

    /// Reads and parses the template.
    func load() throws(TemplateError) {
        warnings = []
        files = [rule.source: FileStamp(rule.source)]
        let text = try TextFile.read(rule.source)
        if program?.text !== text {
            program = nil
            do {
                program = (text, try ScriptProgram(text, .template, limits: rule.limits))
            } catch {
                throw fault(error, text)
            }
        }
        for position in program?.program.unclosedTags ?? [] { warn("this tag is never closed; '%>' is missing", position) }
    }

    /// - Parameter module: the script that was imported; empty for the template itself.
    private func warn(_ text: String, _ position: ScriptPosition, in module: String = "") {
        let warning = "\(module.isEmpty ? rule.source : "\(module).rhai"):\(position.line):\(position.column): \(text)"
        if warnings.count < Self.warningsMaximum, !warnings.contains(warning) { warnings.append(warning) }
    }

    /// Renders the template from the current rows. Call `load` first.
    func render(from database: any TemplateDatabase, print: @escaping (String) -> Void) throws(TemplateError) -> String {
        guard let (text, program) = program else { return "" }
        let budget = ScriptBudget(rule.limits, pool: pool)
        defer { budget.releaseCycles() }
        let writer = ScriptWriter()
        let scope = ScriptScope()
        scope.set("__tpl_writer", .object(writer), isConstant: true)
        var refusal: TemplateError?
        let functions = TemplateFunctions(database: database, budget: budget, folders: folders, print: print)
        var environment = functions.environment(
            note: { if refusal?.isTemporary != true { refusal = $0 } },
            willImport: { [unowned self] path in files[path] = files[path] ?? FileStamp(path) })
        environment.remark = { [unowned self] text, position, module in warn(text, position, in: module) }
        do {
            _ = try program.run(environment, scope: scope)
        } catch {
            if let refusal, refusal.isTemporary, error.limit == nil { throw refusal }
            throw fault(error, text)
        }
        // The script may have caught the error, but what it wrote then describes an outage, not the data.
        if let refusal, refusal.isTemporary { throw refusal }
        return writer.text
    }

    /// The directories that are searched for imports: the template's own, and the working directory, which may be arbitrary.
    private var folders: [String] {
        let own = Files.parent(of: rule.source) ?? "/"
        return own == "." ? ["."] : [own, "."]
    }

    private func fault(_ error: ScriptError, _ text: String) -> TemplateError {
        let place =
            error.origin.isKnown && error.calls.allSatisfy { $0.source.isEmpty } ? ":\(error.origin.line):\(error.origin.column)" : ""
        let excerpt = error.excerpt(of: text).map { "\n" + $0 } ?? ""
        let advice = error.limit.map { "\nThe template reached the limit \($0); see docs/guides/templates.md#limits" } ?? ""
        var fault = TemplateError("\(rule.source)\(place): \(error.message)\(excerpt)\(advice)")
        fault.limit = error.limit
        return fault
    }
}

/// The metadata that changes when a file changes. For a pipe or device, only its identity is used.
struct FileStamp: Hashable {
    /// The value for a missing file.
    static let none = FileStamp(stat())

    let device: UInt64
    private let inode: UInt64
    private let size: Int64
    private let seconds: Int
    private let nanoseconds: Int

    init(_ path: String) {
        var status = stat()
        self.init(stat(path, &status) == 0 ? status : stat())
    }

    private init(_ status: stat) {
        let isFile = status.st_mode & S_IFMT == S_IFREG
        device = UInt64(status.st_dev)
        inode = UInt64(status.st_ino)
        size = isFile ? Int64(status.st_size) : 0
        seconds = isFile ? status.st_mtim.tv_sec : 0
        nanoseconds = isFile ? status.st_mtim.tv_nsec : 0
    }
}
