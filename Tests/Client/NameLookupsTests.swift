// Goal: however many names are wanted at once, each is looked up, with no more threads than there may be.

import PatinaIO
import PatinaProtocol
import PatinaWeb
import Testing

@testable import PatinaClient

@Suite struct NameLookupsTests {
    /// A resolver that responds when the test releases it.
    private final class SlowResolver: Sendable {
        private let state = Monitor((asked: [String](), now: Set<String>(), most: 0, twice: 0, isOpen: false))

        var asked: [String] { state.withLock { $0.asked } }
        var most: Int { state.withLock { $0.most } }
        /// How often a name was asked for that was being asked for.
        var twice: Int { state.withLock { $0.twice } }

        func answer() { state.withLockBroadcasting { $0.isOpen = true } }

        func resolve(_ name: String) throws(HTTPClientError) -> [Address] {
            state.withLock { state in
                state.asked.append(name)
                if !state.now.insert(name).inserted { state.twice += 1 }
                state.most = max(state.most, state.now.count)
            }
            state.wait { $0.isOpen ? () : nil }
            state.withLock { _ = $0.now.remove(name) }
            guard name != "nobody" else { throw .unreachable(reason: "nobody") }
            return [Address(ipv4: 1, port: 0)]
        }
    }

    @Test("name lookups: what finds no thread waits for one, and nothing is asked twice at the same time")
    func waiting() async throws {
        let resolver = SlowResolver()
        let lookups = NameLookups(threads: 3) { (name) throws(HTTPClientError) in try resolver.resolve(name) }
        let names = (0..<40).map { "host-\($0)" } + ["nobody"]
        await withTaskGroup(of: Bool.self) { group in
            for name in names + names {
                group.addTask { ((try? await lookups.addresses(of: name)) != nil) == (name != "nobody") }
            }
            // A caller that gives up does not affect the others.
            let impatient = Task { try await lookups.addresses(of: "host-39") }
            impatient.cancel()
            _ = await impatient.result
            resolver.answer()
            for await isRight in group { #expect(isRight) }
        }
        #expect(resolver.most <= 3 && resolver.twice == 0)
        #expect(Set(resolver.asked) == Set(names))
        // No answer is believed later.
        let count = resolver.asked.count
        _ = try await lookups.addresses(of: "host-1")
        #expect(resolver.asked.count == count + 1)
    }

    /// For some names the resolver blocks until it is released, and then reports that they do not exist.
    private final class SilentResolver: Sendable {
        private let state = Monitor((silent: 0, isOpen: true))

        var silent: Int { state.withLock { $0.silent } }

        func setOpen(_ isOpen: Bool) { state.withLockBroadcasting { $0.isOpen = isOpen } }

        func resolve(_ name: String) throws(HTTPClientError) -> [Address] {
            guard name.hasPrefix("silent") else { return [Address(ipv4: 1, port: 0)] }
            state.withLock { $0.silent += 1 }
            state.wait { $0.isOpen ? () : nil }
            state.withLock { $0.silent -= 1 }
            throw .unreachable(reason: name)
        }
    }

    @Test("name lookups: names that had no answer keep no others waiting", .timeLimit(.minutes(1)))
    func silence() async throws {
        let resolver = SilentResolver()
        let lookups = NameLookups(threads: 4) { (name) throws(HTTPClientError) in try resolver.resolve(name) }
        let names = (0..<20).map { "silent-\($0)" }
        for name in names { await #expect(throws: HTTPClientError.self) { try await lookups.addresses(of: name) } }
        resolver.setOpen(false)
        await withTaskGroup(of: Void.self) { group in
            for name in names { group.addTask { _ = try? await lookups.addresses(of: name) } }
            while resolver.silent < 3 { await Task.yield() }
            for name in ["web", "db", "web"] { #expect((try? await lookups.addresses(of: name)) != nil) }
            #expect(resolver.silent == 3)
            resolver.setOpen(true)
        }
    }
}
