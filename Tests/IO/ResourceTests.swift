import CLinux
import Glibc
import Testing

@testable import PatinaIO

/// Goal: an agent knows what it may take. Method: the files of control groups as containers and hosts show them.
@Suite struct ResourceTests {
    private static let mebibyte = 1 << 20

    private func limits(_ files: [String: String]) -> [Int] {
        AvailableMemory.controlGroups { files[$0] }.map { $0.bytes / Self.mebibyte }.sorted()
    }

    @Test("memory: what was freed goes back when half is held, and again with each step of growth")
    func freedMemory() {
        var memory = MemoryTrimmer(available: 320)
        // What is held and what of it is used; what is held after the look, and whether the next is urgent.
        let checks = [
            (160, 10, 160, false), (161, 155, 155, true), (164, 100, 164, true), (165, 162, 162, true), (171, 100, 171, true),
            (140, 100, 140, false), (161, 100, 100, true),
        ]
        for (before, used, after, isUrgent) in checks {
            var held = before
            let answer = memory.check(held: { held }, giveBack: { held = used })
            #expect(held == after && answer == isUrgent, "with \(before)")
        }
    }

    @Test("memory: small pieces that were freed between others are no longer held once they are given back")
    func givenBack() {
        let file = open("/proc/self/statm", O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        // 128 MiB, of which every sixteenth piece stays.
        let pieces = (0..<2_048).map { _ in memset(malloc(1 << 16), 1, 1 << 16) }
        for (index, piece) in pieces.enumerated() where index % 16 != 15 { free(piece) }
        defer { for (index, piece) in pieces.enumerated() where index % 16 == 15 { free(piece) } }
        let before = MemoryTrimmer.held(by: file)
        patina_return_freed_memory()
        #expect(before - MemoryTrimmer.held(by: file) > 64 * Self.mebibyte)
    }

    @Test("memory: the limits of all control groups above count (second version)")
    func secondVersion() {
        let files = [
            "/proc/self/cgroup": "0::/system.slice/patina.service\n",
            "/proc/self/mountinfo":
                "22 1 0:2 / / rw - ext4 /dev/sda rw\n30 22 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n",
            "/sys/fs/cgroup/system.slice/patina.service/memory.max": "max\n",
            "/sys/fs/cgroup/system.slice/patina.service/memory.high": "536870912\n",
            "/sys/fs/cgroup/system.slice/memory.max": "201326592\n",
        ]
        #expect(limits(files) == [192, 512])
    }

    @Test("memory: in a container, whose own group is the root of what it sees (both versions)")
    func containers() {
        let second = [
            "/proc/self/cgroup": "0::/\n", "/proc/self/mountinfo": "30 22 0:26 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n",
            "/sys/fs/cgroup/memory.max": "201326592\n",
        ]
        #expect(limits(second) == [192])
        let first = [
            "/proc/self/cgroup": "5:cpu,cpuacct:/docker/abc\n4:memory:/docker/abc\n0::/\n",
            "/proc/self/mountinfo": "30 22 0:26 /docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
            "/sys/fs/cgroup/memory/memory.stat": "cache 1\nhierarchical_memory_limit 104857600\ntotal_cache 1\n",
        ]
        #expect(limits(first) == [100])
    }

    @Test("memory: without a limit, and without control groups, the machine's counts")
    func none() {
        #expect(limits([:]).isEmpty)
        let files = [
            "/proc/self/cgroup": "0::/a\n", "/proc/self/mountinfo": "30 22 0:26 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n",
            "/sys/fs/cgroup/a/memory.max": "max\n",
        ]
        #expect(limits(files).isEmpty)
        #expect(AvailableMemory.find().bytes > 0)
    }

    @Test("files: a program that is started may open as many as this process at its own start, and gets its descriptors and words")
    func children() throws {
        let before = OpenFiles.limit
        #expect(OpenFiles.raiseLimit() >= before)
        let expected = OpenFiles.limitOfChildren.map { Int($0) } ?? before
        var pipe: [CInt] = [0, 0]
        #expect(Glibc.pipe(&pipe) == 0)
        let child = try spawnProcess(
            "sh", ["-c", "ulimit -n; echo \"$A $1\"; exit 3", "sh", "b c"], environment: ["A": "a"], output: pipe[1])
        close(pipe[1])
        let ending = waitForProcess(child, atMost: .seconds(20))
        var text = [UInt8](repeating: 0, count: 200)
        let count = read(pipe[0], &text, text.count)
        close(pipe[0])
        #expect(String(decoding: text.prefix(max(0, count)), as: UTF8.self) == "\(expected)\na b c\n")
        #expect(ending.status == 3 << 8 && !ending.wasKilled)
        let error = #expect(throws: SystemError.self) { try spawnProcess("/no/such/program", [], environment: [:]) }
        #expect(error?.code == ENOENT)
    }
}
