// Goal: whatever frames come, the work and the memory for them have a bound, and a connection that breaks the rules ends.

import Foundation
import Testing

@testable import PatinaWeb

@Suite("HTTP/2 floods") struct HTTP2FloodTests {
    private static let start = Frame.preface + Frame.settings

    /// Sends frames until the connection ends, and says after how many that was; nil when it never did.
    private static func flood(_ memory: MemoryClient, _ count: Int, _ frame: (UInt32) -> [UInt8]) -> Int? {
        memory.send(start)
        for number in 0..<count {
            memory.send(frame(UInt32(number)))
            if memory.demand.ending != nil { return number + 1 }
        }
        return nil
    }

    @Test("http/2: a frame that may not be ends the connection with a reason")
    func violation() {
        let memory = MemoryClient()
        #expect(Self.flood(memory, 2) { _ in Frame.make(0, 0, 0, [1, 2, 3]) } == 1)
        #expect(memory.demand.ending == .linger)
        let goodbye = Frame.parse(memory.takeBytes()).last
        #expect(goodbye?.type == 7)
        #expect(goodbye?.payload[7] == 1)
        // What still comes costs nothing.
        let before = residentBytes()
        let megabyte = Frame.make(0, 0, 0, [UInt8](repeating: 0, count: 1_000_000))
        for _ in 0..<400 { memory.send(megabyte) }
        #expect(memory.takeBytes() == [])
        #expect(residentBytes() - before < 50_000_000)
    }

    @Test("http/2: CONTINUATION without end")
    func continuations() {
        let memory = MemoryClient()
        let frames = Self.flood(memory, 100) { number in
            number == 0 ? Frame.make(1, 1, 1, Frame.get) : Frame.make(9, 0, 1, [0x40, 1, 0x61, 1, 0x62])
        }
        #expect(frames != nil)
    }

    @Test("http/2: fields that cost the client a byte each are counted as they are")
    func tableEntries() {
        let memory = MemoryClient()
        // A long field goes into the table once, and is named again and again.
        let field = [0x40, 1, 0x61, 0x7F, 0x81, 0x18] + [UInt8](repeating: 0x62, count: 0x7F + 0x01 + 0x18 * 128)
        let names = [UInt8](repeating: 0xBE, count: 10_000)
        memory.send(Self.start + Frame.make(1, 5, 1, Frame.get + field + names))
        let resets = Frame.parse(memory.takeBytes()).filter { $0.type == 3 }
        #expect(resets.count == 1)
        memory.send(Frame.make(1, 5, 3, Frame.get))
        #expect(Frame.parse(memory.takeBytes()).contains { $0.type == 0 && $0.payload == Array("GET / ".utf8) })
    }

    @Test("http/2: requests that are reset at once start no more work than others", arguments: [true, false])
    func resets(isAnswered: Bool) {
        let exchanges = Box<[Exchange]>([])
        var limits = WebLimits()
        limits.streams = 50
        var handler = HTTP1SessionTests.holding(exchanges)
        if isAnswered { handler = ScriptedHandler() }
        let memory = MemoryClient(handler, limits: limits)
        let frames = Self.flood(memory, 5_000) { number in
            let id = number * 2 + 1
            return Frame.make(1, 5, id, Frame.get) + (isAnswered ? [] : Frame.make(3, 0, id, [0, 0, 0, 8]))
        }
        if isAnswered { #expect(frames == nil) } else { #expect(frames != nil) }
        #expect(exchanges.value.count <= limits.streams * 2)
    }

    @Test("http/2: more streams than allowed are refused")
    func streams() {
        let exchanges = Box<[Exchange]>([])
        var limits = WebLimits()
        limits.streams = 10
        let memory = MemoryClient(HTTP1SessionTests.holding(exchanges), limits: limits)
        // The settings are acknowledged: from then on they bind.
        memory.send(Self.start + Frame.make(4, 1, 0, []))
        for number in 0..<20 as Range<UInt32> { memory.send(Frame.make(1, 5, number * 2 + 1, Frame.get)) }
        #expect(exchanges.value.count == 10)
    }

    @Test("http/2: a client that asks and does not read is not read either", arguments: [4, 6] as [UInt8])
    func unreadAnswers(type: UInt8) {
        var limits = WebLimits()
        limits.queuedBytes = 10_000
        let memory = MemoryClient(limits: limits)
        memory.setRoom(0)
        memory.send(Self.start)
        let frame = Frame.make(type, 0, 0, type == 6 ? [UInt8](repeating: 0, count: 8) : [])
        var count = 0
        while memory.demand.wantsRead, memory.demand.ending == nil, count < 100_000 {
            memory.send(frame)
            count += 1
        }
        #expect(count < 3_000)
    }

    @Test("http/2: a client that provokes resets and does not read them is paused until it reads")
    func unreadResets() {
        var limits = WebLimits()
        limits.streams = 1
        let memory = MemoryClient(limits: limits)
        memory.setRoom(0)
        // Until the client acknowledges the settings, each surplus stream gets a reset, and the connection stays open.
        memory.send(Self.start)
        var count: UInt32 = 0
        while memory.demand.wantsRead, count < 100_000 {
            memory.send(Frame.make(1, 4, count * 2 + 1, Frame.get))
            count += 1
        }
        #expect(Int(count) <= limits.queuedFrames + 1)
        memory.setRoom(.max)
        #expect(Frame.parse(memory.takeBytes()).filter { $0.type == 3 }.count == Int(count) - 1)
        #expect(memory.demand.wantsRead)
    }

    @Test(
        "http/2: the headers of unanswered requests have a total limit, and those of refused requests are freed", arguments: [false, true])
    func totalHeaders(isRefused: Bool) {
        var limits = WebLimits()
        limits.connectionHeadBytes = 1_100
        var handler = ScriptedHandler()
        if isRefused { handler.refuse = { _ in Response(status: 401) } }
        let client = HTTP2Client(MemoryClient(handler, limits: limits))
        func open() -> Int32 {
            let id = client.request("POST", "/", [("a", String(repeating: "b", count: 300))], body: [], isOpen: true)
            client.talk()
            return id
        }
        let ids = (0..<4).map { _ in open() }
        if isRefused {
            #expect(ids.allSatisfy { client.answers[$0]?.status == "401" })
            return
        }
        let refusedStream: UInt32 = 7
        let codes: [UInt32?] = ids.map { client.answers[$0]?.code }
        #expect(codes == [nil, nil, nil, refusedStream])
        client.reset(ids[0])
        client.talk()
        let next = open()
        #expect(client.answers[next] == nil)
    }

    @Test("http/2: bodies that no handler reads are bounded by the windows")
    func bodies() {
        let budget = BodyBudget(limit: 100_000)
        var handler = ScriptedHandler()
        handler.bodyLimit = 10_000_000
        let clients = (0..<4).map { _ in HTTP2Client(MemoryClient(handler, budget: budget)) }
        let ids = clients.map { client in
            let id = client.request("POST", "/", body: [UInt8](repeating: 0x61, count: 5_000_000), isOpen: true)
            client.talk()
            return id
        }
        // The first was let through; each of the others sent what its window allowed.
        #expect(budget.bytes == 5_000_000 + 3 * WebLimits().streamWindow)
        clients[0].reset(ids[0])
        clients[0].talk()
        clients[1].talk()
        #expect(budget.bytes == 5_000_000 + 2 * WebLimits().streamWindow)
    }
}

/// Bytes of memory that this process has in use.
func residentBytes() -> Int {
    let fields = (try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8))?.split(separator: " ") ?? []
    return fields.count > 1 ? (Int(fields[1]) ?? 0) * 4_096 : 0
}
