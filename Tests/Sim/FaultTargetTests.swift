// Goal: a fault whose target does not exist gives an application no verdict.
// Method: each fault runs once on something that exists, and once on something that does not.

import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct FaultTargetTests {
    private func hasNoEffect(_ fault: String, after setup: String, at time: String = "2s", and other: String? = nil) throws -> Bool {
        let text = """
            format = 1
            name = "targets"
            about = "A fault follows another that creates or removes its target."
            run = { duration = "18s", warmup = "1s", drain = "7s" }
            topology.nodes = 3
            node.defaults = "agent"
            schema.sql = "CREATE TABLE flags (id INTEGER NOT NULL PRIMARY KEY, v INTEGER);"
            workload = [{ kind = "sql", rate = "4/s", at = "node:0", sql = "INSERT INTO flags VALUES ({id}, 1)" }]
            fault = [{ \(setup), at = "\(time)" }, { id = "tested", \(fault), at = "6s" }\(other.map { ", { \($0) }" } ?? "")]
            check = [{ never = "malformed-input" }]
            """
        let report = Simulation(scenario: try Scenario.parse(text, file: "targets.toml"), seed: 1).run()
        return report.missingChecks.contains { $0.detail.contains("tested had no effect") }
    }

    @Test(
        "fault targets: a fault needs an instance of its service on one of its nodes",
        arguments: [
            ("kind = 'register'", "kind = 'deregister'"), ("kind = 'register'", "kind = 'drain', for = '2s'"),
            ("kind = 'register'", "kind = 'backend-failure', for = '2s'"),
            ("kind = 'container', as = 'start'", "kind = 'container', as = 'crash'"),
        ])
    func missingInstance(creation: String, fault: String) throws {
        let api = "\(creation.contains("container") ? "names" : "services") = ['api']"
        let setup = "\(creation), select = 'node:1', \(api)"
        #expect(try !hasNoEffect("\(fault), select = 'node:1', \(api)", after: setup))
        #expect(try hasNoEffect("\(fault), select = 'node:1'", after: setup))
        #expect(try hasNoEffect("\(fault), select = 'node:2', \(api)", after: setup))
    }

    @Test("fault targets: a later registration meets a backend's failure, but not a drain, which is one request")
    func laterRegistration() throws {
        let setup = "kind = 'register', select = 'node:1'"
        #expect(try !hasNoEffect("kind = 'backend-failure', select = 'node:1', for = '4s'", after: setup, at: "7s"))
        #expect(try hasNoEffect("kind = 'drain', select = 'node:1', for = '4s'", after: setup, at: "7s"))
    }

    @Test("fault targets: a drain does not reach the instance of a container")
    func drainedContainer() throws {
        let drain = "kind = 'drain', select = 'node:1', services = ['container-app'], for = '2s'"
        #expect(try hasNoEffect(drain, after: "kind = 'container', as = 'start', select = 'node:1'"))
    }

    @Test("fault targets: a backend's failure needs a health check and an agent that can run it")
    func uncheckedBackend() throws {
        let (failure, register) = ("kind = 'backend-failure', select = 'node:1', for = '2s'", "kind = 'register', select = 'node:1'")
        #expect(try !hasNoEffect(failure, after: "\(register), check = 'ttl'"))
        #expect(try hasNoEffect(failure, after: "\(register), check = 'none'"))
        #expect(try hasNoEffect(failure, after: register, and: "kind = 'pause', select = 'node:1', at = '5s', for = '4s'"))
    }

    @Test("fault targets: a container that has exited can be removed, but cannot crash")
    func exitedContainer() throws {
        let container = "kind = 'container', select = 'node:1', as ="
        let (start, crash) = ("\(container) 'start'", "\(container) 'crash', at = '4s'")
        #expect(try !hasNoEffect("\(container) 'remove'", after: start, and: crash))
        #expect(try hasNoEffect("\(container) 'crash'", after: start, and: crash))
    }

    @Test("fault targets: an engine's outage needs an agent that runs while it lasts")
    func engineOfStoppedNode() throws {
        let (container, outage) = ("kind = 'container', select = 'node:2'", "kind = 'engine-failure', select = 'node:2', for = '1s'")
        #expect(try !hasNoEffect(outage, after: container))
        #expect(try hasNoEffect(outage, after: container, and: "kind = 'crash', select = 'node:2', at = '5s', for = '3s'"))
    }

    @Test("fault targets: a clone needs a source with a database")
    func emptySource() throws {
        let clone = "kind = 'clone', select = 'node:2', of = 'node:1', for = '1s'"
        #expect(try !hasNoEffect(clone, after: "kind = 'crash', select = 'node:1', for = '6s'"))
        #expect(try hasNoEffect(clone, after: "kind = 'wipe', select = 'node:1', for = '6s'"))
    }

    @Test("fault targets: a disk fault does not count if its node crashes for good before it restarts", arguments: ["wipe", "bit-flip"])
    func crashDuringDiskFault(kind: String) throws {
        let crash = "kind = 'permanent-crash', select = 'node:2'"
        #expect(try hasNoEffect("kind = '\(kind)', select = 'node:2', for = '3s'", after: crash, at: "7s"))
    }

    @Test("fault targets: faults on a dead node do not count for keeping it down when another one ends")
    func overlapOnDeadNode() throws {
        let (crash, dead) = ("kind = 'crash', select = 'node:2', for = '3s'", "kind = 'permanent-crash', select = 'node:2', at = '5s'")
        #expect(try !hasNoEffect(crash, after: crash, at: "4s"))
        #expect(try hasNoEffect(crash, after: crash, at: "4s", and: dead))
    }

    @Test(
        "fault targets: a clock's error needs an agent that runs while it lasts", arguments: ["skew', by = '1s", "drift', rate = '200ppm"])
    func clockOfStoppedNode(kind: String) throws {
        let crash = "kind = 'crash', select = 'node:2', for = '3s'"
        #expect(try !hasNoEffect("kind = 'clock-\(kind)', select = 'node:2', for = '3s'", after: crash, at: "5s"))
        #expect(try hasNoEffect("kind = 'clock-\(kind)', select = 'node:2', for = '1s'", after: crash, at: "5s"))
    }

    @Test("fault targets: a disk fault needs a node that runs again", arguments: ["wipe", "bit-flip", "reused-address"])
    func deadNode(kind: String) throws {
        let setup = "kind = 'permanent-crash', select = 'node:2'"
        #expect(try !hasNoEffect("kind = '\(kind)', select = 'node:1', for = '1s'", after: setup))
        #expect(try hasNoEffect("kind = '\(kind)', select = 'node:2', for = '1s'", after: setup))
    }
}
