import PatinaLogging
import PatinaProtocol
import PatinaStore
import TestSupport

@testable import PatinaAgent

extension ScriptedBackend: AgentNode {}

let loopback = Address(ipv4: 0x7F00_0001, port: 0)

/// Errors only: what tests provoke on purpose need not be logged.
let quietLog = AgentLog(filter: LogFilter(level: .critical))
