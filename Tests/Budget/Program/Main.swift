import Glibc

/// What the budget counts: `budget NAME` does one fixed piece of work and prints how much that was, `budget --list` names all of them.
///
/// Callgrind counts from outside, and only while the work itself is done. `scripts/budget/run.py` does that, and compares.
@main
enum Main {
    static let workloads =
        StoreWorkloads.all + SchemaWorkloads.all + SimulationWorkloads.all + HTTPWorkloads.all + PostgresWorkloads.all + Sizes.all

    static func main() throws {
        var arguments = Array(CommandLine.arguments.dropFirst())
        if arguments == ["--list"] {
            for workload in workloads { print("\(workload.name) \(workload.kind.rawValue) \(workload.unit)") }
            return
        }
        let isWasteful = arguments.first == "--one-more-allocation"
        if isWasteful { arguments.removeFirst() }
        guard arguments.count == 1, let workload = workloads.first(where: { $0.name == arguments[0] }) else {
            print("usage: budget --list | budget [--one-more-allocation] NAME")
            exit(2)
        }
        print(try workload.run(Counter(isWasteful: isWasteful)))
    }
}

/// Work that is the same in every run.
struct Workload: Sendable {
    enum Kind: String, Sendable {
        /// Callgrind counts its instructions and allocations; `run` returns how many units they are for.
        case counted
        /// `run` returns the bytes that one unit takes.
        case bytes
    }

    /// Names the part of the program, and what it does: `store.insert`.
    let name: String
    var kind = Kind.counted
    /// What is counted: a row, a request.
    let unit: String
    let run: @Sendable (Counter) throws -> Int
}
