import Foundation
import PatinaIO
import PatinaRuntime
import TestSupport
import Testing

@testable import PatinaAgent

@Suite("Certificates")
struct CertificatesTests {
    /// What OpenSSL says about a certificate or key, line by line and without blanks at the ends.
    private func openssl(_ arguments: String...) async throws -> [String] {
        let result = try await run("openssl", arguments)
        try #require(result.code == 0, "\(result.errors)")
        return result.text.split(separator: "\n").map { $0.trimmingCharacters(in: .whitespaces) }
    }

    /// A moment that OpenSSL printed behind an equals sign.
    private func date(_ line: String) throws -> Date {
        let formatter = DateFormatter()
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.timeZone = TimeZone(identifier: "UTC")
        formatter.dateFormat = "MMM d HH:mm:ss yyyy 'GMT'"
        let text = line.drop { $0 != "=" }.dropFirst().split(separator: " ").joined(separator: " ")
        return try #require(formatter.date(from: text), "\(line)")
    }

    private func mode(_ path: String) throws -> Int {
        try #require((FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? NSNumber)?.intValue)
    }

    /// By the letter of RFC 5280.
    private func isTrusted(_ leaf: String, by root: String, _ options: String...) async throws -> Bool {
        try await run("openssl", ["verify", "-x509_strict", "-no-CApath", "-no-CAfile", "-CAfile", root] + options + [leaf]).code == 0
    }

    /// A CA, a server certificate and a client certificate in their own directory.
    private func withFiles(_ body: (_ path: (String) -> String) async throws -> Void) async throws {
        try await withTemporaryDirectory { directory in
            let path = { (name: String) in "\(directory)/\(name)" }
            let ca = AgentConfiguration.KeyPair(certificate: path("ca_cert.pem"), key: path("ca_key.pem"))
            try Certificates.generateCA(certificate: ca.certificate, key: ca.key)
            try Certificates.generateServer(
                hosts: ["127.0.0.1", "2001:db8::1", "node.internal"], ca: ca, certificate: path("server_cert.pem"),
                key: path("server_key.pem"))
            try Certificates.generateClient(ca: ca, certificate: path("client_cert.pem"), key: path("client_key.pem"))
            try await body(path)
        }
    }

    @Test("certificates: a certificate is trusted by the CA that signed it, and by no other")
    func chains() async throws {
        try await withFiles { path in
            let (root, server, client) = (path("ca_cert.pem"), path("server_cert.pem"), path("client_cert.pem"))
            #expect(try await isTrusted(server, by: root, "-purpose", "sslserver", "-verify_ip", "127.0.0.1"))
            #expect(try await isTrusted(server, by: root, "-purpose", "sslclient", "-verify_ip", "2001:db8::1"))
            #expect(try await isTrusted(server, by: root, "-verify_hostname", "node.internal"))
            #expect(try await !isTrusted(server, by: root, "-verify_ip", "127.0.0.2"))
            #expect(try await isTrusted(client, by: root, "-purpose", "sslclient"))
            #expect(try await !isTrusted(client, by: root, "-purpose", "sslserver"))
            try Certificates.generateCA(certificate: path("other_cert.pem"), key: path("other_key.pem"))
            #expect(try await !isTrusted(server, by: path("other_cert.pem")))
            #expect(try await !isTrusted(client, by: server))
        }
    }

    @Test("certificates: one can be valid until a moment that is past")
    func expired() async throws {
        try await withFiles { path in
            let end = Date(timeIntervalSinceNow: -3_600)
            try Certificates.generateClient(
                ca: .init(certificate: path("ca_cert.pem"), key: path("ca_key.pem")), certificate: path("old_cert.pem"),
                key: path("old_key.pem"), validity: .seconds(-3_600))
            let dates = try await openssl("x509", "-in", path("old_cert.pem"), "-noout", "-dates").map(date)
            try #require(dates.count == 2)
            #expect(dates[0] < dates[1] && abs(dates[1].timeIntervalSince(end)) <= 10)
            #expect(try await !isTrusted(path("old_cert.pem"), by: path("ca_cert.pem")))
            #expect(try await isTrusted(path("old_cert.pem"), by: path("ca_cert.pem"), "-no_check_time"))
        }
    }

    @Test("certificates: names, validity and uses")
    func contents() async throws {
        try await withFiles { path in
            /// The value of an extension; nil when there is none.
            func value(_ name: String, _ lines: [String]) -> String? {
                lines.firstIndex { $0.hasPrefix("X509v3 \(name):") }.map { lines[$0 + 1] }
            }
            func text(_ file: String) async throws -> [String] { try await openssl("x509", "-in", path(file), "-noout", "-text") }
            let root = try await text("ca_cert.pem")
            let server = try await text("server_cert.pem")
            let client = try await text("client_cert.pem")
            #expect(root.contains("Subject: CN = Corrosion Root CA") && root.contains("Issuer: CN = Corrosion Root CA"))
            #expect(server.contains("Subject: CN = r.u.local") && server.contains("Issuer: CN = Corrosion Root CA"))
            #expect(client.contains("Subject: CN = r.u.local") && client.contains("Issuer: CN = Corrosion Root CA"))
            for (file, days) in [("ca_cert.pem", 1_825.0), ("server_cert.pem", 365), ("client_cert.pem", 365)] {
                let dates = try await openssl("x509", "-in", path(file), "-noout", "-dates").map(date)
                try #require(dates.count == 2)
                #expect(abs(dates[1].timeIntervalSinceNow / 86_400 - days) < 1)
                // Clocks differ: valid from an hour ago.
                #expect(dates[0].timeIntervalSinceNow < -3_500)
            }
            #expect(
                value("Subject Alternative Name", server)
                    == "IP Address:127.0.0.1, IP Address:2001:DB8:0:0:0:0:0:1, DNS:node.internal, DNS:member.patina.internal")
            #expect(value("Subject Alternative Name", client) == "DNS:member.patina.internal")
            #expect(value("Extended Key Usage", server) == "TLS Web Server Authentication, TLS Web Client Authentication")
            #expect(value("Extended Key Usage", client) == "TLS Web Client Authentication")
            #expect(value("Basic Constraints", root) == "CA:TRUE" && value("Basic Constraints", server) == "CA:FALSE")
            #expect(value("Key Usage", root) == "Digital Signature, Certificate Sign, CRL Sign")
            #expect(value("Key Usage", server) == "Digital Signature" && value("Key Usage", client) == "Digital Signature")
            #expect(value("Authority Key Identifier", server) == value("Subject Key Identifier", root))
            #expect(value("Subject Key Identifier", server) != value("Subject Key Identifier", root))
            for lines in [root, server, client] {
                #expect(lines.contains("Signature Algorithm: ecdsa-with-SHA384") && lines.contains("ASN1 OID: secp384r1"))
            }
        }
    }

    @Test("certificates: those of programs are for clients, and do not make a member")
    func programs() async throws {
        try await withFiles { path in
            try Certificates.generateProgram(
                ca: .init(certificate: path("ca_cert.pem"), key: path("ca_key.pem")), certificate: path("app.pem"),
                key: path("app.key"))
            #expect(try await isTrusted(path("app.pem"), by: path("ca_cert.pem"), "-purpose", "sslclient"))
            #expect(try await !isTrusted(path("app.pem"), by: path("ca_cert.pem"), "-purpose", "sslserver"))
            for (file, hasMemberName) in [("app.pem", false), ("client_cert.pem", true), ("server_cert.pem", true)] {
                #expect(try MemberCertificate(try Files.read(path(file)), of: path(file)).hasMemberName == hasMemberName)
            }
        }
    }

    @Test("certificates: keys are PKCS #8, and only their owner may read them")
    func keys() async throws {
        try await withFiles { path in
            for name in ["ca", "server", "client"] {
                #expect(try mode(path("\(name)_key.pem")) == 0o600)
                #expect(try mode(path("\(name)_cert.pem")) == 0o644)
                let text = try String(contentsOfFile: path("\(name)_key.pem"), encoding: .utf8)
                #expect(text.hasPrefix("-----BEGIN PRIVATE KEY-----\n") && text.hasSuffix("-----END PRIVATE KEY-----\n"))
                // The same bytes that OpenSSL writes, so that strict readers take them as well.
                #expect(try await openssl("pkey", "-in", path("\(name)_key.pem")).joined(separator: "\n") + "\n" == text)
                #expect(
                    try await openssl("pkey", "-in", path("\(name)_key.pem"), "-pubout")
                        == openssl("x509", "-in", path("\(name)_cert.pem"), "-noout", "-pubkey"))
            }
        }
    }

    @Test("certificates: nothing is overwritten unless it is asked for")
    func overwriting() async throws {
        try await withFiles { path in
            let ca = AgentConfiguration.KeyPair(certificate: path("ca_cert.pem"), key: path("ca_key.pem"))
            let before = try String(contentsOfFile: ca.key, encoding: .utf8)
            #expect(throws: CertificateError.exists(path: ca.certificate)) {
                try Certificates.generateCA(certificate: ca.certificate, key: ca.key)
            }
            // One of the two is enough, and the other is not written either.
            #expect(throws: CertificateError.exists(path: ca.key)) {
                try Certificates.generateCA(certificate: path("new.pem"), key: ca.key)
            }
            #expect(!FileManager.default.fileExists(atPath: path("new.pem")))
            #expect(try String(contentsOfFile: ca.key, encoding: .utf8) == before)

            try Certificates.generateClient(
                ca: ca, certificate: path("client_cert.pem"), key: path("client_key.pem"), force: true)
            #expect(try mode(path("client_key.pem")) == 0o600)
            #expect(try await isTrusted(path("client_cert.pem"), by: ca.certificate))
            #expect(try FileManager.default.contentsOfDirectory(atPath: path("")).allSatisfy { !$0.hasSuffix(".new") })
        }
    }

    @Test("certificates: what cannot be used says why")
    func errors() async throws {
        try await withFiles { path in
            func generate(_ certificate: String, _ key: String, _ hosts: [String] = ["127.0.0.1"]) -> String {
                do {
                    try Certificates.generateServer(
                        hosts: hosts, ca: .init(certificate: path(certificate), key: path(key)), certificate: path("x.pem"),
                        key: path("x.key"))
                    return "made"
                } catch {
                    return error.description.replacing(path(""), with: "")
                }
            }
            #expect(generate("none.pem", "ca_key.pem") == "cannot read none.pem: No such file or directory")
            #expect(generate("ca_key.pem", "ca_key.pem") == "ca_key.pem cannot be used: it is not a certificate in PEM form")
            #expect(generate("ca_cert.pem", "ca_cert.pem") == "ca_cert.pem cannot be used: it is not a private key in PEM form")
            #expect(generate("ca_cert.pem", "client_key.pem") == "the key client_key.pem does not match the certificate ca_cert.pem")
            #expect(generate("client_cert.pem", "client_key.pem") == "client_cert.pem cannot be used: it is not a CA certificate")
            #expect(generate("ca_cert.pem", "ca_key.pem", []) == "a server certificate needs at least one IP address or DNS name")
            for host in ["999.1.1.1", "a b", "-a", "a..b", "", "é"] {
                #expect(generate("ca_cert.pem", "ca_key.pem", [host]) == "\"\(host)\" is neither an IP address nor a DNS name")
            }
            #expect(!FileManager.default.fileExists(atPath: path("x.pem")))
            #expect(generate("ca_cert.pem", "ca_key.pem") == "made")
        }
    }

    @Test("certificates: private numbers are 48 bytes long, whatever they begin with")
    func keyLengths() throws {
        // One number in 256 begins with a zero byte, and every other one with a bit that would make it negative.
        for _ in 0..<300 {
            let numbers = try X509Key.makeP384().numbers()
            #expect(numbers.pkcs8.count == 185)
            #expect(try X509Key(pem: pemText("PRIVATE KEY", numbers.pkcs8)).numbers().secret == numbers.secret)
        }
    }
}
