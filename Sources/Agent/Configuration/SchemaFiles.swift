import Glibc
import PatinaIO
import PatinaStore
import PatinaTOML

/// Reads the files of `db.schema_paths`. For a directory, it reads every `.sql` file in order of name.
public enum SchemaFiles {
    /// The maximum size of a schema file.
    static let fileBytes = 16 * 1_024 * 1_024

    /// In directories, hidden entries and anything that is not a regular file are skipped, because editors and archives leave such entries
    /// behind.
    ///
    /// - Parameter note: receives a warning for each skipped entry whose name looks like a schema file.
    /// - Throws: `AgentError.unreadableSchema` with the path and the cause.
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
                    if name.lowercased().hasSuffix(".sql") {
                        note("\(directory)\(name) is skipped: the names of schema files must end in .sql")
                    }
                    continue
                }
                if try isFile(directory + name, note: note) { files.append(try read(directory + name)) }
            }
        }
        return files
    }

    /// Whether a directory entry should be read. Paths that the configuration names directly are not filtered.
    private static func isFile(_ path: String, note: (String) -> Void) throws(AgentError) -> Bool {
        var status = stat()
        if stat(path, &status) != 0, errno == ENOENT || errno == ELOOP, (try? Files.linkTarget(path)) != nil {
            note("\(path) is skipped: it is a broken symbolic link")
            return false
        }
        switch try kind(of: path) {
        case S_IFREG: return true
        case S_IFDIR: note("\(path) is skipped: it is a directory; add it to db.schema_paths if it contains schema files")
        default: note("\(path) is skipped: it is not a regular file")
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
        do throws(SavedText.DecodingError) { return SchemaFile(path: path, text: try SavedText.decode(bytes)) } catch {
            throw .unreadableSchema(path: path, line: error.line, reason: error.reason)
        }
    }
}
