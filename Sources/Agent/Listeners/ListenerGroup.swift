import Glibc
import PatinaIO
import PatinaLogging
import PatinaProtocol

/// The servers of one front end, one for each configured address. An address that the host does not have yet, such as that of a container
/// bridge, is bound when it appears. Linux keeps a socket bound while its address is absent, so that is needed only once.
struct ListenerGroup: Sendable {
    struct Server: Sendable {
        let address: Address
        let close: @Sendable (_ grace: Duration) async -> Void
    }

    typealias Start = @Sendable (Address) async throws(SystemError) -> Server

    private static let retryPause = Duration.milliseconds(500)

    /// The servers that started with the agent.
    private let servers: [Server]
    /// Each task returns its server, or nil if it is cancelled first.
    private let lateServers: [Task<Server?, Never>]

    /// - Parameter key: the configuration key of the addresses.
    /// - Throws: if an address that the host has cannot be bound. Nothing is left open then.
    static func open(
        _ addresses: [Address], key: String, failures: FailedListeners, logger: Logger, start: @escaping Start
    ) async throws(AgentError) -> ListenerGroup {
        var (servers, absent): ([Server], [Address]) = ([], [])
        for address in addresses {
            do throws(SystemError) { servers.append(try await start(address)) } catch {
                guard error.code == EADDRNOTAVAIL else {
                    for server in servers { await server.close(.zero) }
                    throw .cannotListen(on: address, key: key, error)
                }
                absent.append(address)
            }
        }
        let lateServers = absent.map { address in
            logger.warning(
                "this host does not have the address; the agent will listen on it when it appears",
                metadata: ["key": key, "address": "\(address)"])
            return Task { await retry(address, key, failures, logger, start) }
        }
        return ListenerGroup(servers: servers, lateServers: lateServers)
    }

    /// An absent address is normal while no container runs. Any other failure is a health problem while it lasts.
    private static func retry(
        _ address: Address, _ key: String, _ failures: FailedListeners, _ logger: Logger, _ start: Start
    ) async -> Server? {
        var reported: String?
        func report(_ problem: String?) {
            guard problem != reported else { return }
            if let reported { failures.remove(reported) }
            reported = problem
            guard let problem else { return }
            logger.error("\(problem)")
            failures.add(problem)
        }
        while (try? await Task.sleep(for: retryPause)) != nil {
            do throws(SystemError) {
                let server = try await start(address)
                report(nil)
                logger.notice("listening on an address that has appeared", metadata: ["key": key, "address": "\(server.address)"])
                return server
            } catch {
                report(error.code == EADDRNOTAVAIL ? nil : "cannot listen on \(address) (\(key)): \(error.reason). The agent keeps trying")
            }
        }
        return nil
    }

    /// Records the addresses that were bound at the start, as `dns`, `dns2` and so on.
    func addAddresses(named name: String, to addresses: inout AgentAddresses) {
        for (index, server) in servers.enumerated() { addresses.others[index == 0 ? name : "\(name)\(index + 1)"] = server.address }
    }

    func close(grace: Duration) async {
        for task in lateServers { task.cancel() }
        await withDiscardingTaskGroup { group in
            for server in servers { group.addTask { await server.close(grace) } }
            for task in lateServers { group.addTask { await task.value?.close(grace) } }
        }
    }
}
