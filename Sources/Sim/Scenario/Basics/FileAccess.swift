import PatinaTOML

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// Minimal file access for scenarios and reports, using the C library.
package enum FileAccess {
    /// The maximum size of a scenario or schema file.
    static let sizeLimit = 16 * 1_024 * 1_024

    package struct Failure: Error {
        package let reason: String
    }

    /// Reads a text file in any encoding that `SavedText` accepts.
    package static func read(_ path: String) throws(Failure) -> String {
        let bytes = try readBytes(path)
        do throws(SavedText.DecodingError) { return try SavedText.decode(bytes) } catch { throw Failure(reason: error.description) }
    }

    /// The bytes of a file.
    package static func readBytes(_ path: String) throws(Failure) -> [UInt8] {
        guard let file = fopen(path, "rb") else { throw Failure(reason: lastError) }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 * 1_024)
        while true {
            let count = fread(&buffer, 1, buffer.count, file)
            if count == 0 { break }
            bytes += buffer[..<count]
            if bytes.count > sizeLimit { throw Failure(reason: "it is larger than \(sizeLimit) bytes") }
        }
        if ferror(file) != 0 { throw Failure(reason: lastError) }
        return bytes
    }

    package static func exists(_ path: String) -> Bool { access(path, R_OK) == 0 }

    /// True if nothing exists at the path. A file that exists but cannot be read is not missing.
    package static func isMissing(_ path: String) -> Bool { access(path, F_OK) != 0 }

    /// Removes a file or an empty directory, if that is possible.
    package static func remove(_ path: String) { if unlink(path) != 0 { rmdir(path) } }

    /// The absolute path without symbolic links; nil if nothing exists there.
    package static func absolute(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Writes a file. Unless `replaces` is true, the file must not exist yet.
    package static func write(_ bytes: [UInt8], to path: String, replaces: Bool = true) throws(Failure) {
        guard let file = fopen(path, replaces ? "wb" : "wbx") else { throw Failure(reason: lastError) }
        let count = fwrite(bytes, 1, bytes.count, file)
        guard fclose(file) == 0, count == bytes.count else { throw Failure(reason: lastError) }
    }

    /// Replaces a file atomically.
    package static func move(_ path: String, to destination: String) throws(Failure) {
        guard rename(path, destination) == 0 else { throw Failure(reason: lastError) }
    }

    package static func isDirectory(_ path: String) -> Bool {
        guard let directory = opendir(path) else { return false }
        closedir(directory)
        return true
    }

    /// The sorted names in a directory, excluding hidden files.
    package static func names(in path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !name.hasPrefix(".") { names.append(name) }
        }
        return names.sorted()
    }

    /// Creates a directory and its parents, if they do not exist.
    package static func makeDirectory(_ path: String) throws(Failure) {
        var prefix = path.hasPrefix("/") ? "/" : ""
        for part in path.split(separator: "/") {
            prefix += (prefix.isEmpty || prefix.hasSuffix("/") ? "" : "/") + part
            if mkdir(prefix, 0o777) != 0, errno != EEXIST { throw Failure(reason: "\(prefix): \(lastError)") }
        }
    }

    /// Resolves a relative `path` against the directory of `file`.
    package static func resolve(_ path: String, besides file: String) -> String {
        guard !path.hasPrefix("/"), let slash = file.utf8.lastIndex(of: UInt8(ascii: "/")) else { return path }
        return String(file[...slash]) + path
    }

    fileprivate static var lastError: String { String(cString: strerror(errno)) }
}

/// Reads a file of any size sequentially, in pieces of bounded size.
package final class FilePieces {
    private static let pieceBytes = 1_024 * 1_024

    private let file: UnsafeMutablePointer<FILE>

    package init(_ path: String) throws(FileAccess.Failure) {
        guard let file = fopen(path, "rb") else { throw FileAccess.Failure(reason: FileAccess.lastError) }
        self.file = file
    }

    deinit { fclose(file) }

    /// The next bytes; nil at the end of the file.
    package func next() throws(FileAccess.Failure) -> [UInt8]? {
        let piece = [UInt8](unsafeUninitializedCapacity: Self.pieceBytes) { buffer, count in
            count = fread(buffer.baseAddress, 1, buffer.count, file)
        }
        guard ferror(file) == 0 else { throw FileAccess.Failure(reason: FileAccess.lastError) }
        return piece.isEmpty ? nil : piece
    }
}
