import CCallgrind
import Glibc

/// Counts instructions in place of measuring time: the same in every run, whatever else the machine does.
///
/// The program runs itself under Valgrind's callgrind, and tells it when to count. Each count is a file that callgrind writes.
enum InstructionCounter {
    private static let variable = "STORE_BENCHMARK_COUNTS"
    /// What the names of callgrind's files begin with; nil while time is measured.
    private static let prefix = getenv(variable).map { String(cString: $0) }
    private nonisolated(unsafe) static var files = 0

    static var isOn: Bool { prefix != nil }
    /// Only what SQLite does itself is counted, and what the C library does for it: no code of the store can do with less.
    nonisolated(unsafe) static var countsSQLiteAlone = false

    /// The instructions that `body` takes.
    static func count(_ body: () throws -> Void) -> Int {
        patina_callgrind(Int32(PATINA_CALLGRIND_START_INSTRUMENTATION))
        defer { files += 1 }
        do { try body() } catch { fatalError("\(error)") }
        patina_callgrind(Int32(PATINA_CALLGRIND_STOP_INSTRUMENTATION))
        patina_callgrind(Int32(PATINA_CALLGRIND_DUMP_STATS))
        let path = "\(prefix ?? "").\(files + 1)"
        defer { unlink(path) }
        guard let file = fopen(path, "r") else { fatalError("callgrind wrote no file \(path)") }
        defer { fclose(file) }
        if countsSQLiteAlone { return instructionsOfSQLite(file) }
        var total: Int?
        var line = [CChar](repeating: 0, count: 4_096)
        while fgets(&line, Int32(line.count), file) != nil {
            guard strncmp(line, "totals: ", 8) == 0 else { continue }
            total = line.withUnsafeBufferPointer { Int(atoll($0.baseAddress! + 8)) }
        }
        guard let total else { fatalError("\(path) has no total") }
        return total
    }

    /// Reads a profile ("Callgrind Format Specification" of Valgrind's manual).
    private static func instructionsOfSQLite(_ file: UnsafeMutablePointer<FILE>) -> Int {
        // An object's name is told once, behind its number.
        var names: [Substring: Substring] = [:]
        func object(_ text: Substring) -> Substring {
            let parts = text.split(separator: " ", maxSplits: 1)
            if parts.count == 2 { names[parts[0]] = parts[1].split(separator: "/").last }
            return names[parts[0]] ?? ""
        }
        var (isInSQLite, isCall, callsLibrary, total) = (false, false, false, 0)
        var (buffer, size): (UnsafeMutablePointer<CChar>?, Int) = (nil, 0)
        defer { free(buffer) }
        while getline(&buffer, &size, file) > 0, let line = buffer.map({ String(cString: $0).dropLast() }) {
            if line.hasPrefix("ob=") { isInSQLite = object(line.dropFirst(3)).hasPrefix("libsqlite3") }
            if line.hasPrefix("cob=") { callsLibrary = object(line.dropFirst(4)).hasPrefix("libc.") }
            if line.hasPrefix("calls=") { isCall = true }
            // A place and its cost; behind `calls=` that of the call.
            guard let first = line.first, "0123456789+-*".contains(first) else { continue }
            if isInSQLite, !isCall || callsLibrary { total += line.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0 }
            if isCall { (isCall, callsLibrary) = (false, false) }
        }
        return total
    }

    /// Runs this program again, counted, and ends with its exit code.
    static func runAgain(_ arguments: [String]) -> Never {
        let directory = Directory(below: "/tmp")
        setenv(variable, "\(directory.path)/counts", 1)
        // Else dictionaries are laid out differently each time.
        setenv("SWIFT_DETERMINISTIC_HASHING", "1", 1)
        var program = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        guard readlink("/proc/self/exe", &program, program.count - 1) > 0 else { fatalError("the program does not find itself") }
        let options = [
            "valgrind", "--quiet", "--tool=callgrind", "--callgrind-out-file=\(directory.path)/counts",
            "--instr-atstart=no",
        ]
        let strings = options.map { strdup($0) } + [strdup(program)] + arguments.map { strdup($0) } + [nil]
        var child: pid_t = 0
        guard posix_spawnp(&child, "valgrind", nil, nil, strings, environ) == 0 else {
            directory.remove()
            print("valgrind cannot be run: install Debian's package of that name")
            exit(2)
        }
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        unlink("\(directory.path)/counts")
        directory.remove()
        exit(status & 0x7F == 0 ? status >> 8 & 0xFF : 1)
    }
}
