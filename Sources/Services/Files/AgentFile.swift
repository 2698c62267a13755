import Glibc
import PatinaIO

/// A `LocalFile` of an agent.
package struct AgentFile: LocalFile {
    package let path: String

    package init(_ path: String) { self.path = path }

    package var size: Int? {
        var status = stat()
        return stat(path, &status) == 0 ? Int(status.st_size) : nil
    }

    package func read(limit: Int) throws(FileFailure) -> [UInt8] {
        try converting { () throws(SystemError) in try Files.read(path, limit: limit) }
    }

    package func replace(with bytes: [UInt8], isDurable: Bool) throws(FileFailure) {
        try converting { () throws(SystemError) in
            let target = (try? Files.target(of: path)) ?? path
            if isDurable { return try Files.replace(target, with: bytes, mode: 0o600) }
            let temporary = target + ".new"
            defer { unlink(temporary) }
            try Files.write(bytes, to: temporary, mode: 0o600)
            guard rename(temporary, target) == 0 else { throw SystemError("rename \(temporary)") }
        }
    }

    package func append(_ bytes: [UInt8]) throws(FileFailure) {
        try converting { () throws(SystemError) in try Files.append(bytes, to: path) }
    }

    package func truncate(to size: Int) -> Bool { Glibc.truncate(path, off_t(size)) == 0 }

    package func setAside() -> String? {
        let kept = "\(path)-unreadable"
        return rename(path, kept) == 0 ? kept : nil
    }

    private func converting<Value>(_ body: () throws(SystemError) -> Value) throws(FileFailure) -> Value {
        do { return try body() } catch { throw FileFailure(error.reason) }
    }
}
