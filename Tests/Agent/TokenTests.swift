// Goal: a token is kept as PostgreSQL keeps a password, opens what its file says and no more, and no slip in that file opens anything.

import Foundation
import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore
import Synchronization
import TestSupport
import Testing

@testable import PatinaAgent

@Suite struct TokenTests {
    private static let token = "web.0123456789abcdef0123456789abcdef0123456789abcdef"
    /// Made of it with Python's hashlib.
    private static let verifier =
        "SCRAM-SHA-256$4096:cGF0aW5hxzgSQdNqPgtdfzW+kKtBaA+x$sYbbA0PMAlYW4I4kreFKr068unTlDm7O10yoOoLzgjQ=:"
        + "pXZIwo/klGLwspuiJDrngP8sS66Snhz4cgxmUesDUjw="
    /// Of the example in RFC 7677, by the same.
    private static let pencil =
        "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:"
        + "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
    private static let web = "[token.web]\nverifier = \"\(verifier)\"\n"

    private func withKeeper(_ text: String, _ body: (TokenRegistry, _ write: (String) throws -> Void) throws -> Void) async throws {
        try await withTemporaryDirectory { folder in
            func write(_ text: String) throws { try Files.write(Array(text.utf8), to: "\(folder)/tokens.toml") }
            try write(text)
            try body(try TokenRegistry(TokenFile(path: "\(folder)/tokens.toml")), write)
        }
    }

    // MARK: Verifiers

    @Test("verifier: it takes the proof of RFC 7677, and signs as the server there")
    func standard() throws {
        let salt = try #require(Base64.decoded(Array("W22ZaJ0SNY7soEsUEjb6gQ==".utf8)))
        let verifier = ScramVerifier(password: Array("pencil".utf8), salt: salt)
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
        let message = Array("n=user,r=rOprNGfwEbeRWgbNEkqO,r=\(nonce),s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=\(nonce)".utf8)
        let proof = try #require(Base64.decoded(Array("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=".utf8)))
        let signature = verifier.serverSignature(forProof: proof, authMessage: message)
        #expect(signature.map { Base64.text($0) } == "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        #expect(verifier.serverSignature(forProof: proof, authMessage: message + [0]) == nil)
        #expect(verifier.serverSignature(forProof: proof + [0], authMessage: message) == nil)
        #expect(verifier.description == Self.pencil && ScramVerifier(Self.pencil) == verifier)
        #expect(verifier.accepts(Array("pencil".utf8)) && !verifier.accepts(Array("pencik".utf8)))
    }

    @Test("verifier: every text that is cut short is none")
    func cut() {
        for length in 0..<Self.pencil.count { #expect(ScramVerifier(String(Self.pencil.prefix(length))) == nil) }
        #expect(ScramVerifier(Self.pencil.replacing("256", with: "512")) == nil)
    }

    // MARK: The file

    static let mistakes: [(text: String, line: Int, words: String)] = [
        (web + "raed = ['a']", 3, "did you mean read?"), (web + "networks = 1", 3, "a token has verifier, read"),
        (web + "expires = 1", 3, "a time in UTC"), (web + "expires = '2030-02-30T00:00:00Z'", 3, "a time in UTC"),
        (web + "previous_verifier = '\(verifier)'", 3, "needs previous_expires"),
        (web + "administer = 'false'", 3, "true or false"), (web + "read = true", 3, "must be a list of tables"),
        (web + "write = ['app_*']", 3, "is a pattern"), (web + "follow = 'a,b'", 3, "several names"),
        (web + "read = ['__patina_members']", 3, "the right administer"), (web + "read = ['']", 3, "1 to 255 bytes"),
        (web + web, 3, "invalid TOML"), ("[tokens.web]", 1, "[token.NAME]"), ("[[token]]\nname = 'web'", 1, "[token.NAME]"),
        ("[token.Web]", 1, "not a valid token name"), ("[token.web]\nread = '*'", 1, "has no verifier"),
        ("[token.web]\nverifier = '\(token)'", 2, "is damaged"), ("[token.web]\nverifier = '\(pencil)'", 2, "not created by Patina"),
        (web.replacing("4096", with: "4000000000"), 2, "not created by Patina"), ("[token.web]\nverifier = \(token)", 2, "invalid TOML"),
        ("[token.'\(token)']", 1, "not a valid token name"), (web + "\(token.dropFirst(4)) = 1", 3, "unknown key"),
    ]

    @Test("file of tokens: a mistake is refused with its line, and no secret is shown (mistake)", arguments: mistakes.indices)
    func mistake(index: Int) throws {
        let (text, line, words) = Self.mistakes[index]
        let message = try #require(#expect(throws: TokenError.self) { try TokenList(text, file: "t.toml") }).description
        #expect(message.hasPrefix("t.toml:\(line): ") && message.contains(words) && !message.contains("0123456789abcdef"), "\(message)")
    }

    @Test("file of tokens: it is read however it was saved")
    func saved() async throws {
        let text = (Self.web + "read = ['Notes', 'notes', 'Ä']\n").replacing("\n", with: "\r\n")
        let wide = text.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
        try await withTemporaryDirectory { folder in
            let file = TokenFile(path: "\(folder)/t")
            for bytes in [[0xEF, 0xBB, 0xBF] + Array(text.utf8), [0xFF, 0xFE] + wide, wide] {
                try Files.write(bytes, to: file.path)
                #expect(try file.tokens().map(\.rights.read) == [.named(["notes", "Ä"])])
            }
            try Files.write(Array("# caf".utf8) + [0xE9], to: file.path)
            #expect(#expect(throws: TokenError.self) { try file.tokens() }?.description.contains("Windows-1252") == true)
            #expect(
                #expect(throws: TokenError.self) { try TokenFile(path: folder).tokens() }?.description.contains("not a regular file")
                    == true)
        }
    }

    @Test("file of tokens: adding and removing keep what people have written about the others")
    func editing() throws {
        let other = Self.web.replacing("web", with: "other")
        let list = try TokenList("# Ours\n\n# The site\n\(Self.web)read = [\n  'a',\n]\n\n# Of Ann\n\(other)", file: "t")
        #expect(try list.removing("web").text == "# Ours\n\n# Of Ann\n\(other)")
        #expect(try list.adding(NamedToken.make(Rights(name: "new")).kept).removing("new").text == list.text)
        #expect(throws: TokenError.self) { try list.adding(list.tokens[0]) }
        #expect(throws: TokenError.self) { try list.removing("nobody") }
        let inline = try TokenList("token = { a = { verifier = '\(Self.verifier)' }, b = { verifier = '\(Self.verifier)' } }", file: "t")
        #expect(try inline.removing("a").tokens.map(\.name) == ["b"])
        #expect(try inline.adding(list.tokens[0]).tokens.map(\.name) == ["a", "b", "web"])
    }

    @Test("file of tokens: overlapping secrets share a salt, and a comment that outlives its verifier has no effect")
    func sharedSalt() throws {
        let second = try TokenList(Self.web, file: "t").rotating("web", ttl: nil, overlap: 60, now: 0)
        let third = try second.list.rotating("web", ttl: nil, overlap: 60, now: 60_000)
        let (old, new) = (third.list.replaced[0].scramVerifier, third.list.tokens[0].scramVerifier)
        #expect(old.salt == new.salt && old.accepts(Array(second.token.utf8)) && new.accepts(Array(third.token.utf8)))
        let other = NamedToken.make(third.kept.rights).kept.verifier
        let edited = try TokenList(third.list.text.replacing("\(third.kept.verifier)", with: "\(other)"), file: "t")
        #expect(edited.tokens[0].scramVerifier == other)
    }

    @Test("file of tokens: a rotation keeps the comments, the rights, and the old secret for the overlap")
    func rotation() throws {
        let list = try TokenList("# The site\n\(Self.web)read = ['a'] # only this\n", file: "t")
        let (rotated, token, _) = try list.rotating("web", ttl: 86_400, overlap: 60, now: 0)
        #expect(rotated.text.hasPrefix("# The site\n") && rotated.text.contains("# only this\n"))
        #expect(rotated.text.contains("\nexpires = 1970-01-02T00:00:00Z\n"))
        #expect(rotated.tokens[0].verifier.accepts(Array(token.utf8)) && rotated.tokens[0].rights == list.tokens[0].rights)
        #expect(rotated.replaced.map(\.verifier) == [list.tokens[0].verifier] && rotated.replaced.map(\.expires) == [60_000])
        #expect(throws: TokenError.self) { try rotated.rotating("web", ttl: 5, overlap: 60, now: 59_000) }
        #expect(throws: TokenError.self) { try rotated.rotating("web", ttl: nil, overlap: 60, now: 60_000) }
        #expect(try rotated.rotating("web", ttl: 5, overlap: 0, now: 0).list.replaced == [])
        #expect(try rotated.removing("web").replaced == [])
    }

    @Test("file of tokens: damage ends nothing, and what is still read can be changed")
    func damaged() throws {
        var random = Random(seed: 38)
        let original = Array("\(Self.web)read = ['a']\n\n\(Self.web.replacing("web", with: "ops"))administer = true\n".utf8)
        var good = 0
        for _ in 0..<2_000 {
            guard let list = try? TokenList(String(decoding: mutated(original, &random), as: UTF8.self), file: "t"),
                let first = list.tokens.first
            else { continue }
            good += 1
            #expect(try list.removing(first.name).tokens == Array(list.tokens.dropFirst()))
        }
        #expect(good > 0)
    }

    // MARK: In an agent

    @Test("tokens: wrong ones never run a verifier, and the right one does once")
    func cost() async throws {
        try await withKeeper(Self.web + "read = 'a'") { keeper, _ in
            let wrong = ["", ".", "web", "web.", Self.token + "0", String(Self.token.dropLast()), "x" + Self.token, Self.verifier]
            for token in wrong + (0..<100).map({ _ in "web.\(NamedToken.makeSecret())" }) { #expect(keeper.bearer(of: token) == nil) }
            #expect(keeper.verifications.load(ordering: .relaxed) == 0)
            for _ in 0..<3 {
                #expect(keeper.bearer(of: Self.token)?.rights.read == .named(["a"]))
                #expect(keeper.bearer(of: Self.token + "0") == nil)
                _ = try keeper.reload()
            }
            #expect(keeper.verifications.load(ordering: .relaxed) == 1)
        }
    }

    @Test("tokens: neither the salt alone nor a verifier under another name authenticates")
    func keys() async throws {
        try await withKeeper(Self.web.replacing("sYbb", with: "sYbc") + Self.web.replacing("web", with: "ops")) { keeper, _ in
            for token in [Self.token, Self.token, Self.token.replacing("web", with: "ops")] { #expect(keeper.bearer(of: token) == nil) }
            #expect(keeper.verifications.load(ordering: .relaxed) == 1)
        }
    }

    @Test(
        "tokens: what was begun ends when a right is gone, and only then (rights, ends)",
        arguments: [
            ("read = ['a', 'b']\nadminister = true", false), ("read = '*'\nwrite = 'c'\nadminister = true", false),
            ("read = 'a'\nadminister = true", true), ("read = ['a', 'b']", true),
        ])
    func narrowing(rights: String, ends: Bool) async throws {
        try await withKeeper(Self.web + "read = ['a', 'b']\nadminister = true") { keeper, write in
            let hasEnded = ScriptedBackend.Box(Mutex(false))
            _ = try #require(keeper.bearer(of: Self.token)).watch { hasEnded.mutex.withLock { $0 = true } }
            try write(Self.web + rights)
            _ = try keeper.reload()
            #expect(hasEnded.mutex.withLock { $0 } == ends)
            try write("")
            #expect(try keeper.reload().hasSuffix("revoked: web"))
            #expect(hasEnded.mutex.withLock { $0 })
            #expect(keeper.bearer(of: Self.token) == nil && keeper.bearer(of: keeper.ownToken(as: "web")) == nil)
        }
    }

    @Test("tokens: a broken or missing file changes nothing, and is a problem until it is fixed")
    func broken() async throws {
        try await withKeeper(Self.web) { keeper, write in
            let path = try #require(keeper.file).path
            for harm in [{ try Files.write(Array("[token".utf8), to: path) }, { try Files.remove(path) }] {
                try harm()
                #expect(throws: TokenError.self) { try keeper.reload() }
                #expect(throws: TokenError.self) { try TokenRegistry(keeper.file) }
                #expect(keeper.bearer(of: Self.token) != nil && keeper.problems.count == 1)
            }
            try write(Self.web)
            _ = try keeper.reload()
            #expect(keeper.problems == [])
        }
    }

    // MARK: The configuration

    private func parse(api: String = "", more: String = "") throws(ConfigurationError) -> AgentConfiguration {
        try AgentConfiguration.parse(
            "[db]\npath = 'x'\n[api]\nbind_addr = '0.0.0.0:1'\n\(api)\n[gossip]\nbind_addr = '127.0.0.1:2'\nplaintext = true\n\(more)",
            file: "patina.toml")
    }

    @Test("configuration: a misspelt or misplaced key of tokens ends the start")
    func slips() {
        let template = "[[template]]\nsource = 'a'\ndestination = 'b'\n"
        var slips = ["token_file", "tokens-file", "tokensfile", "tokens", "tokens_path"].map { ("\($0) = 't'", "", "api.tokens_file") }
        slips += ["[log]\ntokens_file = 't'", "[tokens]\nfile = 't'", template + "token_name = 'web'"].map { ("", $0, "api.tokens_file") }
        slips += ["token = 'web'", "tokn_name = 'web'", "token_name = '\(Self.token)'"].map {
            ("tokens_file = 't'", template + $0, "template.token_name")
        }
        for (api, more, meant) in slips {
            let message = #expect(throws: ConfigurationError.self, "\(api)\(more)") { try parse(api: api, more: more) }?.description ?? ""
            #expect(message.contains(meant) && !message.contains("0123456789abcdef"), "\(message)")
        }
    }

    @Test("configuration: named tokens alone protect both listeners, and leave the full-access token unchanged")
    func closing() throws {
        let door = "[api.consul]\naddr = '0.0.0.0:3'"
        let named = try parse(api: "tokens_file = 't'", more: door)
        #expect(named.warnings == [] && named.withOwnToken.consulToken != nil)
        #expect(named.withOwnToken.api.bearerToken != named.withOwnToken.api.bearerToken)
        #expect(try parse(api: "tokens_file = 't'", more: door + "\nanonymous = true").warnings.count == 1)
        #expect(try parse(api: "tokens_file = 't'\nauthz.bearer = 'x'").withOwnToken.api.bearerToken == "x")
        #expect(try parse().withOwnToken.api.bearerToken == nil)
        let required = try parse(api: "require_token = true", more: door)
        #expect(required.warnings == [] && required.withOwnToken.consulToken != nil && !required.exportsTableMetrics)
        #expect(throws: ConfigurationError.self) { try parse(api: "require_token = false\ntokens_file = 't'") }
        #expect(throws: ConfigurationError.self) { try parse(more: "require_token = true") }
    }
}
