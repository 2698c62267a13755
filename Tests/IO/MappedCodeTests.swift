import Testing

@testable import PatinaIO

@Suite struct MappedCodeTests {
    @Test("mapped code: only what a file can bring back is let go of")
    func unchanged() {
        let mappings = [
            ("1000-3000 r-xp 00000000 fe:00 131      /usr/bin/patina", 0), ("3000-4000 r--p 00002000 fe:00 131      /usr/bin/patina", 0),
            ("5000-6000 r-xp 00000000 fe:00 132      /lib/with a breakpoint.so", 4), ("7000-8000 r-xp 00000000 00:00 0 ", 0),
            ("9000-a000 r-xp 00000000 00:00 0      [vdso]", 0), ("b000-c000 r-xp 00001000 fe:00 133      /lib/old.so (deleted)", 0),
        ]
        let smaps = mappings.map { "\($0.0)\nRss:      8 kB\nAnonymous:     \($0.1) kB\nVmFlags: rd ex\n" }.joined()
        #expect(MappedCode.unchanged(in: smaps) == [0x1000..<0x3000, 0xB000..<0xC000])
    }
}
