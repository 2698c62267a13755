import Glibc
import PatinaIO
import PatinaStore
import PatinaTOML

/// Reads what `db.schema_paths` names: files as they are, and of directories every `.sql` file, in the order of their names.
public enum SchemaFiles {
    /// Bytes of one schema file.
    static let fileBytes = 16 * 1_024 * 1_024

    /// Of directories, names that begin with a dot are not looked at, and what is no file is passed over: editors, archives and people
    /// leave such things beside schema files.
    ///
    /// - Parameter note: is told what was passed over although its name is that of a schema file, or nearly.
    /// - Throws: `AgentError.unreadableSchema`, which names the path and the cause.
    public static func load(_ paths: [String], note: (String) -> Void = { _ in }) throws(AgentError) -> [SchemaFile] {
        var files: [SchemaFile] = []
        for path in paths {
            guard try kind(of: path) == S_IFDIR else {
                files.append(try read(path))
                continue
            }
            let names: [String]
            do throws(SystemError) { names = try Files.list(path) } catch {
                throw .unreadableSchema(path: path, reason: "the directory cannot be read: \(error.reason)")
            }
            let directory = path.hasSuffix("/") ? path : path + "/"
            for name in names where !name.hasPrefix(".") {
                guard name.hasSuffix(".sql") else {
                    if name.lowercased().hasSuffix(".sql") { note("\(directory)\(name) is not read: names of schema files end in .sql") }
                    continue
                }
                if try isFile(directory + name, note: note) { files.append(try read(directory + name)) }
            }
        }
        return files
    }

    /// What of a directory is read. Whoever names something else in the configuration itself means it.
    private static func isFile(_ path: String, note: (String) -> Void) throws(AgentError) -> Bool {
        var status = stat()
        if stat(path, &status) != 0, errno == ENOENT || errno == ELOOP, (try? Files.linkTarget(path)) != nil {
            note("\(path) is not read: it is a link that leads nowhere")
            return false
        }
        switch try kind(of: path) {
        case S_IFREG: return true
        case S_IFDIR: note("\(path) is not read: it is a directory; name it in db.schema_paths if it has schema files")
        default: note("\(path) is not read: it is no file")
        }
        return false
    }

    private static func kind(of path: String) throws(AgentError) -> mode_t {
        var status = stat()
        if stat(path, &status) == 0 { return status.st_mode & S_IFMT }
        let error = SystemError("stat \(path)")
        throw .unreadableSchema(path: path, reason: error.code == ENOENT ? "there is no such file or directory" : error.reason)
    }

    private static func read(_ path: String) throws(AgentError) -> SchemaFile {
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try Files.read(path, limit: fileBytes) } catch {
            let tooLarge = "is larger than \(fileBytes >> 20) MiB, the limit for a schema file; split it into several files"
            let reason = error.code == EFBIG ? tooLarge : "cannot be read: \(error.reason)"
            throw .unreadableSchema(path: path, reason: "the file \(reason)")
        }
        do throws(SavedText.Mistake) { return SchemaFile(path: path, text: try SavedText.decode(bytes)) } catch {
            throw .unreadableSchema(path: path, line: error.line, reason: error.reason)
        }
    }
}
