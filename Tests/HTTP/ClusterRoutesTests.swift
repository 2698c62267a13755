// Goal: the page of the cluster and its data are there only when switched on, the data only with the token, and made once for all viewers.

import PatinaIO
import Synchronization
import TestSupport
import Testing

@testable import PatinaHTTP

@Suite("the page of the cluster") struct ClusterRoutesTests {
    private static let open = configured { $0.overview = { ClusterSnapshot { _ in Array(#"{"health":"ok"}"#.utf8) } } }

    @Test("cluster: switched off, both say how to switch on", arguments: ["/cluster", "/v1/cluster"])
    func switchedOff(path: String) async throws {
        try await withServer { url in
            let answer = try await send(.get, url + path)
            #expect(answer.status == 404 && answer.text.contains("cluster_page = true"))
        }
    }

    @Test("cluster: the page needs no token, and its data does")
    func token() async throws {
        var configuration = Self.open
        configuration.bearerToken = "secret"
        try await withServer(ScriptedBackend(), configuration) { url in
            #expect(try await send(.get, url + "/cluster").status == 200)
            #expect(try await send(.get, url + "/v1/cluster").status == 401)
            let answer = try await send(.get, url + "/v1/cluster", headers: [("authorization", "Bearer secret")])
            #expect(answer.json?["health"] == .string("ok") && answer.headers["cache-control"] == ["no-store"])
        }
    }

    @Test("cluster: pages of other sites get no data, and nothing is posted")
    func strangers() async throws {
        try await withServer(ScriptedBackend(), Self.open) { url in
            let foreign = try await send(.get, url + "/v1/cluster", headers: [("origin", "http://x.example")])
            #expect(foreign.status == 403)
            #expect(try await send(.post, url + "/cluster", body: "[]").status == 405)
        }
    }

    @Test("cluster: the policy allows the page's own script and style alone, by a word that is new each time")
    func policy() throws {
        let nonces = try (0..<2).map { _ in
            let page = ClusterPage.response()
            let policy = try #require(page.head.fields.first { $0.name == "content-security-policy" }).value
            let nonce = try #require(policy.split(separator: "'").first { $0.hasPrefix("nonce-") }).dropFirst(6)
            #expect(policy.hasPrefix("default-src 'none'") && !policy.contains("unsafe"))
            #expect(String(decoding: page.body, as: UTF8.self).split(separator: "nonce=\"\(nonce)\"").count == 3)
            return nonce
        }
        #expect(nonces[0] != nonces[1])
    }

    @Test("cluster: many viewers share one answer, until it is too old")
    func sharing() async {
        let made = ScriptedBackend.Box(Mutex<UInt8>(0))
        let (expired, never) = (OneShot<Void>(), OneShot<Void>())
        let shared = CachedResponse<[UInt8]> {
            made.mutex.withLock { count in
                count += 1
                return [count]
            }
        } expire: {
            _ = await (made.mutex.withLock { $0 } == 1 ? expired : never).wait()
        }
        await withDiscardingTaskGroup { group in
            for _ in 0..<50 { group.addTask { #expect(await shared.body() == [1]) } }
        }
        expired.complete(())
        while await shared.body() == [1] { await Task.yield() }
        #expect(await shared.body() == [2])
        never.complete(())
    }
}
