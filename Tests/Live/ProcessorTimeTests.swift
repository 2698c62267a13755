// Goal: a machine counts as busy when the processors are that a live run may use.
// Method: texts of /proc that were made up.

import Testing

@testable import PatinaLive

@Suite struct ProcessorTimeTests {
    private static let before = """
        cpu  40 0 0 40 40 0 0 0
        cpu0 10 0 0 10 10 0 0 0
        cpu1 10 0 0 10 10 0 0 0
        cpu2 10 0 0 10 10 0 0 0
        cpu3 10 0 0 10 10 0 0 0
        """
    /// The first two have worked all the time, and the count of iowait of one has gone back.
    private static let after = """
        cpu  241 0 0 240 39 0 0 0
        cpu0 111 0 0 10 9 0 0 0
        cpu1 110 0 0 10 10 0 0 0
        cpu2 10 0 0 110 10 0 0 0
        cpu3 10 0 0 110 10 0 0 0
        """

    @Test(
        "processors: only those that the run may use count, and all where these are unknown",
        arguments: [("0-1", 100), ("0", 100), ("2-3", 0), ("1,3", 50), ("0-3", 50), ("8-9", 50), ("", 50)])
    func busy(allowed: String, percent: Int) throws {
        let status = "Cpus_allowed:\tf\nCpus_allowed_list:\t\(allowed)\nMems_allowed_list:\t0\n"
        let start = try #require(ProcessorTime(stat: Self.before, status: status))
        let end = try #require(ProcessorTime(stat: Self.after, status: status))
        let share = try #require(end.busyShare(since: start))
        #expect(Int((share * 100).rounded()) == percent)
    }
}
