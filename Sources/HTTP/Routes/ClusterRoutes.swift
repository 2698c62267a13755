import PatinaProtocol
import PatinaStore
import PatinaWeb
import Synchronization

/// `GET /v1/cluster` and the cluster page.
extension Route {
    static let cluster = Route(
        "/v1/cluster", .reads, lane: .cluster,
        get: Operation(
            "List all hosts and their problems; 404 unless api.cluster_page is set", responses: ["200": .cluster, "503": .later]
        ) { api, call in
            guard let overview = api.overview else { return call.exchange.respond(.error(404, ClusterPage.howToOpen)) }
            call.answer { [rights = call.bearer?.rights] in
                guard let body = await overview.body()?.json(for: rights) else {
                    return .error(503, "the node is shutting down", code: .unavailable)
                }
                return Response(
                    status: 200, contentType: "application/json", fields: [HeaderField("cache-control", "no-store")], body: body)
            }
        })

    /// The response while the page is disabled.
    static let clusterPage = Route("/cluster", .harmless, lane: .status, page: .text(404, ClusterPage.howToOpen + "\n"))
}

extension APIHandler {
    /// Nil for other routes, and while the page is disabled.
    func clusterPage(_ head: RequestHead, _ route: Route?) -> Response? {
        guard overview != nil, route === Route.clusterPage, head.method == .get || head.method == .head else { return nil }
        return ClusterPage.response()
    }
}

/// One snapshot of the cluster, which each client sees according to its rights.
package struct ClusterSnapshot: Sendable {
    private let render: @Sendable (Rights) -> [UInt8]
    private let unrestricted: [UInt8]

    package init(render: @escaping @Sendable (Rights) -> [UInt8]) { (self.render, unrestricted) = (render, render(.everything)) }

    /// - Parameter rights: nil for a client without a named token.
    func json(for rights: Rights?) -> [UInt8] {
        guard let rights, !rights.readsEverything else { return unrestricted }
        return render(rights)
    }
}

/// Caches an expensive response body for a short time, so that many viewers cost as much as one.
final class CachedResponse<Body: Sendable>: Sendable {
    /// How long a body stays cached.
    static var lifetime: Duration { .seconds(2) }

    private let make: @Sendable () async -> Body?
    private let expire: @Sendable () async -> Void
    private let current = Mutex<Task<Body?, Never>?>(nil)

    /// - Parameter expire: returns when a body that was just computed has expired.
    init(
        _ make: @escaping @Sendable () async -> Body?,
        expire: @escaping @Sendable () async -> Void = { try? await Task.sleep(for: CachedResponse.lifetime) }
    ) {
        self.make = make
        self.expire = expire
    }

    func body() async -> Body? {
        let task = current.withLock { current in
            // A separate task keeps running for the other clients if the first one disconnects.
            let task = current ?? Task { await makeAndForget() }
            current = task
            return task
        }
        return await task.value
    }

    private func makeAndForget() async -> Body? {
        let body = await make()
        // Frees the body when the page has no viewers.
        Task {
            await expire()
            current.withLock { $0 = nil }
        }
        return body
    }
}
