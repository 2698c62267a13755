// Goal: a cluster token is valid from its creation until it expires or is revoked, and no concurrent command brings it back.
// Method: the changes of commands are applied to lists of records, which a registry with a manual clock then takes.

import PatinaAccess
import PatinaProtocol
import PatinaStore
import Synchronization
import TestSupport
import Testing

@testable import PatinaAgent

@Suite struct ClusterTokenTests {
    private final class Cluster {
        let clock = ScriptedBackend.Box(Mutex(Int64(1_000_000)))
        let registry: TokenRegistry
        var records: [ClusterRecord] = []

        init() throws { registry = try TokenRegistry(nil) { [clock] in clock.mutex.withLock { $0 } } }

        var now: Int64 { clock.mutex.withLock { $0 } }
        var tokens: ClusterTokens { ClusterTokens(records) }

        func apply(_ changes: [ClusterRecordChange]) {
            records = records.applying(changes)
            _ = registry.take(records)
        }

        func take(_ issued: ClusterTokens.Issued) -> String {
            apply(issued.changes)
            return issued.token
        }

        func create(ttl: Int64? = nil) throws -> String { take(try tokens.create(Rights(name: "web"), ttl: ttl, now: now)) }
        func rotate(overlap: Int64) throws -> String { take(try tokens.rotate("web", ttl: nil, overlap: overlap, now: now)) }
        func accepts(_ tokens: String...) -> [Bool] { tokens.map { registry.bearer(of: $0) != nil } }

        func acceptsByScram(_ tokens: String...) -> [Bool] {
            tokens.map { token in
                let proved = registry.scramVerifier(named: "web").map { ScramVerifier(password: Array(token.utf8), salt: $0.salt) }
                return registry.bearer(named: "web") { $0 == proved } != nil
            }
        }

        func pass(seconds: Int64) {
            clock.mutex.withLock { $0 += seconds * 1_000 }
            registry.expire()
        }

        /// Tells whether a stream that is opened now has been closed.
        func stream(_ token: String) throws -> () -> Bool {
            let hasEnded = ScriptedBackend.Box(Mutex(false))
            _ = try #require(registry.bearer(of: token)).watch { hasEnded.mutex.withLock { $0 = true } }
            return { hasEnded.mutex.withLock { $0 } }
        }
    }

    @Test("cluster tokens: each old secret lasts for its overlap, and a new one gets the same lifetime")
    func rotation() throws {
        let cluster = try Cluster()
        let first = try cluster.create(ttl: 100)
        let hasEnded = try cluster.stream(first)
        #expect(throws: TokenError.self) { try cluster.create() }
        let second = try cluster.rotate(overlap: 10)
        cluster.pass(seconds: 9)
        let third = try cluster.rotate(overlap: 50)
        #expect(cluster.accepts(first, second, third) == [true, true, true] && !hasEnded())
        cluster.pass(seconds: 1)
        #expect(cluster.accepts(first, second, third) == [false, true, true] && hasEnded())
        #expect(cluster.registry.rejection(of: first) == .expired)
        cluster.pass(seconds: 98)
        #expect(cluster.accepts(second, third, cluster.registry.ownToken(as: "web")) == [false, true, true])
        cluster.pass(seconds: 1)
        #expect(cluster.accepts(third, cluster.registry.ownToken(as: "web")) == [false, false])
        let fourth = try cluster.rotate(overlap: 50)
        #expect(cluster.accepts(first, second, third, fourth) == [false, false, false, true] && cluster.records.count == 1)
        let fifth = try cluster.rotate(overlap: 0)
        #expect(cluster.accepts(fourth, fifth) == [false, true])
    }

    @Test("cluster tokens: SCRAM accepts each secret for its overlap, also after concurrent rotations, and notes its use")
    func scramOverlap() throws {
        let cluster = try Cluster()
        let (first, second) = (try cluster.create(), try cluster.rotate(overlap: 10))
        let concurrent = try cluster.tokens.rotate("web", ttl: nil, overlap: 50, now: cluster.now)
        let (third, fourth) = (try cluster.rotate(overlap: 50), cluster.take(concurrent))
        #expect(cluster.acceptsByScram(first, second, third, fourth, "web.0") == [true, true, true, true, false])
        #expect(cluster.registry.lastUse(of: concurrent.kept) == cluster.now)
        cluster.pass(seconds: 10)
        #expect(cluster.acceptsByScram(first, second, third, fourth) == [false, true, true, true])
        let fifth = try cluster.rotate(overlap: 0)
        #expect(cluster.acceptsByScram(second, third, fourth, fifth) == [false, false, false, true])
    }

    @Test("cluster tokens: a revocation wins over a concurrent rotation, and the name can be used again", arguments: [false, true])
    func partition(isRevokedFirst: Bool) throws {
        let cluster = try Cluster()
        let first = try cluster.create()
        let hasEnded = try cluster.stream(first)
        let revocation = try cluster.tokens.revoke("web", now: cluster.now + 5_000)
        let rotation = try cluster.tokens.rotate("web", ttl: nil, overlap: 60, now: cluster.now + 9_000)
        cluster.apply(isRevokedFirst ? revocation + rotation.changes : rotation.changes + revocation)
        #expect(cluster.accepts(first, rotation.token) == [false, false] && hasEnded())
        #expect(throws: TokenError.self) { try cluster.rotate(overlap: 0) }
        let again = try cluster.create()
        #expect(cluster.accepts(first, rotation.token, again) == [false, false, true])
    }

    @Test("cluster tokens: two that were created at once under one name both work, and one revocation ends both")
    func twins() throws {
        let cluster = try Cluster()
        let other = try cluster.tokens.create(Rights(name: "web"), ttl: nil, now: cluster.now)
        let (first, second) = (try cluster.create(), cluster.take(other))
        #expect(cluster.accepts(first, second) == [true, true])
        #expect(throws: TokenError.self) { try cluster.rotate(overlap: 0) }
        cluster.apply(try cluster.tokens.revoke("web", now: cluster.now))
        #expect(cluster.accepts(first, second) == [false, false])
    }

    @Test("cluster tokens: an expiry is announced only for a long-lived token that is in use", arguments: [Int64(3_600), 864_000])
    func notice(ttl: Int64) throws {
        let cluster = try Cluster()
        #expect(!cluster.registry.hasHadTokens)
        let token = try cluster.create(ttl: ttl)
        cluster.pass(seconds: ttl - ttl / 10)
        #expect(cluster.registry.expiringSoon.isEmpty && cluster.accepts(token) == [true])
        #expect(cluster.registry.expiringSoon.map(\.name) == (ttl > 3_600 ? ["web"] : []))
        let next = try cluster.rotate(overlap: 60)
        #expect(cluster.accepts(token, next) == [true, true] && cluster.registry.expiringSoon.isEmpty)
        cluster.apply(try cluster.tokens.revoke("web", now: cluster.now))
        #expect(cluster.registry.hasHadTokens)
    }

    @Test("cluster tokens: a clock that was ahead for a moment does not end a token for good")
    func clockStep() throws {
        let cluster = try Cluster()
        let token = try cluster.create(ttl: 100)
        cluster.pass(seconds: 1_000)
        #expect(cluster.accepts(token) == [false])
        cluster.pass(seconds: -1_000)
        let hasEnded = try cluster.stream(token)
        #expect(!hasEnded())
    }

    @Test("cluster tokens: a host deletes expired secrets only if it trusts its clock", arguments: [false, true])
    func doubtedClock(isDoubted: Bool) async throws {
        var node = ScriptedBackend()
        node.doubtsClock = isDoubted
        _ = try await node.changeClusterRecords(ClusterTokens([]).create(Rights(name: "web"), ttl: 7 * 86_400, now: 0).changes)
        let (tokens, later) = (try await ClusterTokens.read(at: node), Int64(20 * 86_400_000))
        let records = try await node.clusterRecords(of: .token)
        let creation = try tokens.create(Rights(name: "other"), ttl: nil, now: later)
        for issued in [creation, try tokens.rotate("web", ttl: nil, overlap: 60, now: later)] {
            let isKept = ClusterTokens(records.applying(issued.changes)).secrets.contains { $0.created == 0 && !$0.isExpired(at: 1_000) }
            #expect(isKept == isDoubted)
        }
    }

    @Test("cluster tokens: a node that has not caught up does not call an unknown token invalid")
    func incomplete() throws {
        let cluster = try Cluster()
        let token = NamedToken.make(Rights(name: "web")).token
        #expect(cluster.registry.rejection(of: token) == .invalid)
        cluster.registry.gate.take(.incomplete)
        #expect(cluster.accepts(token) == [false] && cluster.registry.rejection(of: token) == .unknownYet)
        #expect(cluster.registry.rejection(of: "web.short") == .invalid)
    }

    @Test("cluster tokens: a record of a later version grants nothing, and can be revoked")
    func laterVersion() throws {
        let cluster = try Cluster()
        let token = try cluster.create()
        let value = String(decoding: cluster.records[0].value, as: UTF8.self).replacing("\"version\":1", with: "\"version\":2")
        cluster.apply([.put(ClusterRecord(kind: .token, key: cluster.records[0].key, value: Array(value.utf8)))])
        #expect(cluster.accepts(token) == [false])
        cluster.apply(try cluster.tokens.revoke("web", now: cluster.now))
        #expect(cluster.records.map { $0.key.hasPrefix("revoked/") } == [true])
    }
}
