// Goal: however a script builds its values, it ends with a value or with an error that names a limit, and leaves no memory in use.

import PatinaRhai
import Testing

@Suite struct ScriptSandboxTests {
    /// Defines `text`, of 64 KiB, and `wide`, which is small in memory and has 2^60 items when it is written out.
    private static let prelude = """
        let text = "0123456789abcdef"; for i in 0..12 { text += text; }
        let wide = [1]; for i in 0..60 { wide = [wide, wide]; }

        """

    /// The value, or the limit that was reached.
    private func outcome(_ script: String, _ settings: [String: Int] = [:], pool: ScriptMemoryPool? = nil) -> String {
        var limits = ScriptLimits()
        for (name, value) in settings {
            let isKnown = limits.set(name, to: value)
            #expect(isKnown)
        }
        let budget = ScriptBudget(limits, pool: pool)
        let outcome = outcome(script, limits, budget)
        budget.releaseCycles()
        #expect(budget.usedBytes == 0)
        return outcome
    }

    private func outcome(_ script: String, _ limits: ScriptLimits, _ budget: ScriptBudget) -> String {
        var environment = ScriptEnvironment()
        environment.budget = budget
        environment.source = { _ in "fn f() { 1 } export const F = Fn(\"f\");" }
        let scope = ScriptScope()
        scope.set("__tpl_writer", .object(ScriptWriter()), isConstant: true)
        do {
            return try ScriptProgram(Self.prelude + script, limits: limits).run(environment, scope: scope).notation
        } catch {
            return error.limit ?? error.message
        }
    }

    @Test(
        "script nesting: every way to wrap a value reaches the limit, which cannot be caught",
        arguments: [
            "a = [a]", "a = #{x: a}", "let b = []; b.push(a); a = b", "let b = [0]; b[0] = a; a = b", "let b = #{}; b.x = a; a = b",
            "let b = [[]]; b[0].push(a); a = b", "let b = #{x: #{}}; b.x.set(\"y\", a); a = b", "let b = [[]]; b[0] += #{x: a}; a = b",
            "a = [0].map(|x| a)", "let b = [0]; b.for_each(|| { this = a; }); a = b", "let b = []; b.pad(1, a); a = b",
            "let b = [0]; try { b.for_each(|| { this = a; throw 1; }); } catch {} a = b", "let b = #{} + #{x: a}; a = b",
            "a = Fn(\"f\").curry(a)", "a = curry(Fn(\"f\"), a)", "let b = a; a = || b", "let b = [0]; b[0].call(|| { this = a; }); a = b",
        ])
    func nesting(step: String) {
        #expect(outcome("let a = []; try { for i in 0..100000 { \(step); } } catch {} 1") == "nesting = 1024")
    }

    @Test("script nesting: the deepest value can be printed, compared and released", arguments: ["[a]", "#{x: a}"])
    func deepest(wrapped: String) {
        let script = "let a = 1; for i in 1..1024 { a = \(wrapped); } let m = #{x: a}; [m == m, m.to_json().len > 0, `${m}`.len > 0]"
        #expect(outcome(script) == "[true, true, true]")
    }

    @Test(
        "script nesting: values that only seem deep, cycles and long chains of closures are allowed and released",
        arguments: [
            "let a = []; for i in 0..3000 { a = [a]; a.clear(); }", "let o = #{}; for i in 0..1500 { o[`${i}`] = || o; }",
            "let f; for i in 0..3000 { f = || f; }", "import \"m\" as m; fn g() { 1 } const G = Fn(\"g\");",
            "fn link() { let next; |f| { next = f; } } let head = link(); let tail = head; "
                + "for i in 0..30000 { let f = link(); tail.call(f); tail = f; } head = ();",
        ])
    func shallow(script: String) { #expect(outcome(script + " 1") == "1") }

    @Test(
        "script stack: recursion that no limit of calls ends is refused",
        arguments: [
            "let s = \"eval(s)\"; eval(s)", "fn f() { f() } f()",
            "let s = \"[0..1]\"; for i in 0..15 { s += s; } eval(\"text\" + s)",
        ])
    func stack(script: String) {
        #expect(outcome(script, ["call_levels": 10_000_000]).hasPrefix("stack = "))
    }

    @Test(
        "script syntax: without a limit of its own an expression has the fixed ones",
        arguments: ["(", "[", "-", "1+", "{", "||", "if true {"])
    func syntax(piece: String) {
        let limit = outcome(String(repeating: piece + " ", count: 5_000), ["expr_depth": 0])
        #expect(limit == "nesting = 1024" || limit.hasPrefix("stack = "))
    }

    @Test(
        "script memory: the sum of all values is limited, wherever they are held",
        arguments: [
            "let a = []; for i in 0..999 { a.push(text + i); }", "let m = #{}; for i in 0..999 { m[text + i] = 1; }",
            "let a = []; a.pad(999, 0); a.map(|x, i| text + i)", "let a = []; for i in 0..999 { let t = text + i; a.push(|| t); }",
            "let f; f = |n| (text + n) + call(f, n + 1); call(f, 0)", "for i in 0..999 { __tpl_writer.write(text); }",
            "for i in 0..999 { let t = text + i; let f; f = || [f, t]; }", "let a = []; for i in 0..999 { a.push((text + i).chars()); }",
            "let a = []; for i in 0..999 { a.push(blob(65536)); }", "let a = []; for i in 0..999 { a += [text[1..60000]]; }",
            "let b = []; b.pad(9999, 0); let a = []; for i in 0..999 { b[0] = i; a.push(b); }", "text.replace(\"0\", text)",
            "[].pad(1000000000000, 0)", "text.pad(1000000000000, 'x')", "blob(4000000000)", "text.to_chars()", "text.split(\"\")",
            "wide.to_string()", "#{a: wide}.to_json()", "print(wide)", "throw wide", "`${wide}`", "__tpl_writer.write(wide)",
            "let s = \"[],\"; for i in 0..15 { s += s; } parse_json(`{\"a\":[${s}0]}`)", "loop { text[0..1] = text; }",
        ])
    func memory(script: String) { #expect(outcome("try { \(script) } catch {} 1", ["memory": 1 << 20]) == "memory = 1048576") }

    @Test("script memory: what was released, and copies that share storage, do not count")
    func released() {
        let script = "let a = []; for i in 0..999 { let t = text + i; a.push(text); } a.len"
        #expect(outcome(script, ["memory": 1 << 20]) == "999")
    }

    @Test("script memory: runs share a pool, and a small run is not failed by a large one")
    func pool() {
        var limits = ScriptLimits()
        limits.memory = 16 << 20
        let pool = ScriptMemoryPool(for: [limits])
        let large = "let a = []; for i in 0..99 { a.push(text + i); } 1"
        #expect(outcome(large, ["memory": limits.memory], pool: pool) == "1")
        let other = MemoryCharge(ScriptBudget(limits, pool: pool), bytes: limits.memory)
        #expect(outcome(large, ["memory": limits.memory], pool: pool) == "memory = 16777216")
        #expect(outcome("1", ["memory": limits.memory], pool: pool) == "1")
        other.bytes = 0
        #expect(outcome(large, ["memory": limits.memory], pool: pool) == "1")
    }

    @Test("script time: work without an end reaches the limit", arguments: ["loop {}", "sleep(100000)", "wide == wide"])
    func time(script: String) { #expect(outcome("try { \(script) } catch {} 1", ["seconds": 1]) == "seconds = 1") }

    @Test(
        "script limits: an error names the limit",
        arguments: [
            ("operations", 1_000, "loop {}"), ("call_levels", 3, "fn f() { f() } f()"), ("string_size", 70_000, "text + text"),
            ("array_size", 5, "[].pad(6, 0)"), ("map_size", 1, "#{a: 1} + #{b: 1}"), ("expr_depth", 30, String(repeating: "(", count: 40)),
        ])
    func names(name: String, value: Int, script: String) { #expect(outcome(script, [name: value]) == "\(name) = \(value)") }

    @Test(
        "script texts: searches and extreme counts give their results",
        arguments: [
            ("\"aabaabaaab\".index_of(\"aabaaab\")", "3"), ("\"aaaaa\".split(\"aa\")", #"["", "", "a"]"#),
            ("\"a,b,c\".split_rev(\",\", 2)", #"["c", "a,b"]"#), ("\"a,b\".split(\",\", -9223372036854775807 - 1)", #"["a,b"]"#),
            ("\"a,b\".split_rev(\",\", -9223372036854775807 - 1)", #"["a,b"]"#),
        ])
    func texts(script: String, wanted: String) { #expect(outcome(script) == wanted) }
}
