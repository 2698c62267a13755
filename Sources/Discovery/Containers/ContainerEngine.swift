import PatinaJSON

/// A connection to Docker's Engine API, which Podman also serves. It can only read.
package protocol ContainerEngine: Sendable {
    func get(_ target: String) async throws(ContainerError) -> (status: Int, body: [UInt8])
    /// Opens an endless response. The returned function yields its next line, or nil once it has ended for any reason.
    func stream(_ target: String) async throws(ContainerError) -> @Sendable () async -> [UInt8]?
}

/// Why the engine could not be read, or a container cannot be registered.
package struct ContainerError: Error, Hashable, Sendable, CustomStringConvertible {
    private static let lengthLimit = 400

    package let description: String

    /// The text may quote a label or the engine, and ends up on an operator's terminal.
    package init(_ text: String) {
        description = String(text.unicodeScalars.prefix(Self.lengthLimit).map { " "..."~" ~= $0 ? Character($0) : "?" })
    }
}

/// The paths have no version prefix, because engines drop old API versions.
extension ContainerEngine {
    /// The IDs of the running containers.
    func list() async throws(ContainerError) -> [String] {
        let (status, body) = try await get("/containers/json")
        guard let entries = try Self.document(status, body).array else { throw ContainerError("the response is not a list of containers") }
        let ids = entries.compactMap { $0["Id"]?.string }.filter(Container.isIdentifier)
        guard ids.count == entries.count else { throw ContainerError("a listed container has no valid ID") }
        return ids
    }

    /// Returns nil if the container does not exist.
    func inspect(_ id: String) async throws(ContainerError) -> Container? {
        guard var container = try await inspectAlone(id) else { return nil }
        guard container.isUp, let ownerID = container.network.owner else { return container }
        if let owner = try await inspectAlone(ownerID), owner.isUp {
            (container.network, container.sharedNamespace) = (owner.network, owner.network.namespace)
        } else {
            container.state = .crashed("The container whose network it shares is not running")
        }
        return container
    }

    func events() async throws(ContainerError) -> @Sendable () async -> [UInt8]? {
        // The filter is {"type":["container"]}. The names of actions differ between engines, so those are not filtered.
        try await stream("/events?filters=%7B%22type%22%3A%5B%22container%22%5D%7D")
    }

    private func inspectAlone(_ id: String) async throws(ContainerError) -> Container? {
        let (status, body) = try await get("/containers/\(id)/json")
        // A 404 from a proxy, or for an unknown route, says nothing about the container. Podman answers 500 during a removal.
        if status == 404 || status == 500,
            (try? JSONValue(json: body))?["message"]?.string?.lowercased().contains("no such container") == true
        {
            return nil
        }
        return try Container(Self.document(status, body))
    }

    private static func document(_ status: Int, _ body: [UInt8]) throws(ContainerError) -> JSONValue {
        let document = try? JSONValue(json: body)
        guard status == 200 else { throw ContainerError("HTTP status \(status)" + (document?["message"]?.string.map { " (\($0))" } ?? "")) }
        guard let document else { throw ContainerError("the response is not JSON") }
        return document
    }
}

/// A hint that a container may have changed.
struct ContainerEvent: Equatable, Sendable {
    /// Other actions are frequent and change nothing, such as the `exec_start` of each health check.
    private static let actions = ends.union(["start", "restart", "kill", "oom", "cleanup", "pause", "unpause", "rename", "health_status"])
    private static let ends: Set<Substring> = ["die", "died", "stop", "destroy", "remove"]

    let id: String
    let isStart: Bool
    let isEnd: Bool
    /// The signal that Docker has sent. Podman does not report it.
    let signal: Int64?

    init?(_ line: [UInt8]) {
        guard let event = try? JSONValue(json: line), event["Type"]?.string == "container",
            let action = event["Action"]?.string?.prefix(while: { $0 != ":" }), Self.actions.contains(action),
            let id = event["Actor"]?["ID"]?.string, Container.isIdentifier(id)
        else { return nil }
        (self.id, isStart, isEnd) = (id, action == "start", Self.ends.contains(action))
        signal = action == "kill" ? event["Actor"]?["Attributes"]?["signal"]?.string.flatMap(Container.signal) : nil
    }
}
