// Goal: a SIGHUP that arrives while the listeners start is not lost.
// Method: the reloader alone, with work that says that it was done.

import Testing

@testable import PatinaAgent

@Suite struct ReloaderTests {
    @Test("reload: one that is asked for during the start is done when everything is open", .timeLimit(.minutes(1)))
    func duringStart() async {
        let (reloads, done) = AsyncStream.makeStream(of: Bool.self)
        let reloader = Reloader()
        reloader.reload()
        reloader.begin { done.yield(true) }
        #expect(await reloads.contains(true))
    }
}
