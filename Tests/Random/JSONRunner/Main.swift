import Glibc
import RandomJSON

/// Fuzzes `parse_json`: `random-json [COUNT [FIRST-SEED]]`. Exits with 1 at the first input that fails.
@main
enum Main {
    static func main() throws {
        let numbers = CommandLine.arguments.dropFirst().compactMap { UInt64($0) }
        let (count, first) = (numbers.first ?? 1_000_000, numbers.dropFirst().first ?? 0)
        let fuzzer = try JSONFuzzer()
        for seed in first..<(first + count) {
            guard let failure = fuzzer.failure(seed: seed) else { continue }
            print(failure)
            exit(1)
        }
        print("\(count) inputs: \(fuzzer.accepted) accepted, \(fuzzer.refused) refused, none failed")
    }
}
