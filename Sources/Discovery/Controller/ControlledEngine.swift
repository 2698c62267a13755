import PatinaTasks

/// A container engine that answers on the driver's thread.
package protocol ContainerEngineDriver: AnyObject, Sendable {
    /// Nil while the engine is down.
    func respond(to target: String) -> (status: Int, body: [UInt8])?
    /// Passes each event to `receive`, and nil when the stream ends. Returns false while the engine is down.
    func subscribe(_ receive: @escaping ([UInt8]?) -> Void) -> Bool
}

/// Lets the tasks of a `DiscoveryController` wait for such an engine.
struct ControlledEngine: ContainerEngine {
    /// A container may change while a response is on its way.
    private static let latency = Duration.milliseconds(20)
    private static let silenceLimit = Duration.seconds(300)
    private static let refusal = ContainerError("connection refused")

    let driver: any ContainerEngineDriver
    let host: ControlledHost

    func get(_ target: String) async throws(ContainerError) -> (status: Int, body: [UInt8]) {
        guard host.running != nil, let response = driver.respond(to: target), await host.sleep(for: Self.latency) else {
            throw Self.refusal
        }
        return response
    }

    func stream(_ target: String) async throws(ContainerError) -> @Sendable () async -> [UInt8]? {
        let (lines, arrival) = (TaskScheduler.Box<[[UInt8]?]>([]), TaskScheduler.Box<Signal>())
        func receive(_ line: [UInt8]?) {
            lines.value?.append(line)
            arrival.value?.complete(true)
        }
        guard host.running != nil, driver.subscribe(receive) else { throw Self.refusal }
        return { [host] in
            if lines.value?.isEmpty == true {
                let signal = Signal()
                arrival.value = signal
                guard await host.wait(for: signal, atMost: Self.silenceLimit) else { return nil }
            }
            return lines.value?.removeFirst()
        }
    }
}
