import PatinaProtocol
import PatinaStore
import PatinaWeb
import Synchronization

/// `GET /v1/cluster`, and the page that shows it.
extension Route {
    static let cluster = Route(
        "/v1/cluster", .reads, lane: .cluster,
        get: Operation(
            "Every host, and what needs attention; 404 without api.cluster_page", responses: ["200": .cluster, "503": .later]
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

    /// As it is while it is switched off.
    static let clusterPage = Route("/cluster", .harmless, lane: .status, page: .text(404, ClusterPage.howToOpen + "\n"))
}

extension APIHandler {
    /// Nil for all but the page, and while that is switched off.
    func clusterPage(_ head: RequestHead, _ route: Route?) -> Response? {
        guard overview != nil, route === Route.clusterPage, head.method == .get || head.method == .head else { return nil }
        return ClusterPage.response()
    }
}

/// One snapshot of the cluster, which each client sees according to its rights.
package struct ClusterAnswer: Sendable {
    private let render: @Sendable (Rights) -> [UInt8]
    private let unrestricted: [UInt8]

    package init(render: @escaping @Sendable (Rights) -> [UInt8]) { (self.render, unrestricted) = (render, render(.everything)) }

    /// - Parameter rights: nil for a client without a named token.
    func json(for rights: Rights?) -> [UInt8] {
        guard let rights, !rights.readsEverything else { return unrestricted }
        return render(rights)
    }
}

/// An answer that is dear to make, and the same for all who ask at about the same time: many viewers cost as much as one.
final class SharedAnswer<Body: Sendable>: Sendable {
    /// How long an answer is given out after it was made.
    static var lifetime: Duration { .seconds(2) }

    private let make: @Sendable () async -> Body?
    private let expire: @Sendable () async -> Void
    private let current = Mutex<Task<Body?, Never>?>(nil)

    /// - Parameter expire: returns when an answer that was just made is too old.
    init(
        _ make: @escaping @Sendable () async -> Body?,
        expire: @escaping @Sendable () async -> Void = { try? await Task.sleep(for: SharedAnswer.lifetime) }
    ) {
        self.make = make
        self.expire = expire
    }

    func body() async -> Body? {
        let task = current.withLock { current in
            // A task of its own: it goes on for the others when the first who asked is gone.
            let task = current ?? Task { await makeAndForget() }
            current = task
            return task
        }
        return await task.value
    }

    private func makeAndForget() async -> Body? {
        let body = await make()
        // Nothing is kept for a page that nobody looks at.
        Task {
            await expire()
            current.withLock { $0 = nil }
        }
        return body
    }
}
