import Glibc
import PatinaProtocol
import Testing

@testable import PatinaAgent
@testable import PatinaTrust

@Suite("Setting up a host")
struct SetupTests {
    private static let address = Address(ipv4: 0x0A00_0002, port: 4_001)

    private func invitation() throws -> Invitation {
        let ca = try Certificates.makeCA()
        let signer = try Certificates.Signer(ca, of: .init(certificate: "certificate", key: "key"))
        return Invitation(
            address: Self.address, bootstrap: ["10.0.0.1:4001", "seed.internal"],
            member: try Certificates.makeMember(at: Self.address, by: signer), caCertificates: ca.certificate)
    }

    private func refusal(_ text: String, now: Int = time(nil)) -> String {
        #expect(throws: SetupError.self) { try Invitation(text: text, now: now) }?.description ?? ""
    }

    @Test("invitations: what terminals and mails put around and between the lines is passed over")
    func pasted() throws {
        let made = try invitation()
        let lines = made.text.split(separator: "\n").map { "\t  \($0) \u{A0}\r\n\r\n" }
        #expect(try Invitation(text: "Patina invitation for you:\n$ patina init invite 10.0.0.2\n\(lines.joined())Regards") == made)
    }

    @Test("invitations: one that has lost any line with a key or a certificate is refused")
    func cut() throws {
        let lines = try invitation().text.split(separator: "\n")
        for index in lines.indices where !lines[index].hasPrefix("bootstrap") {
            #expect(refusal((lines[..<index] + lines[(index + 1)...]).joined(separator: "\n")) != "")
        }
    }

    @Test("invitations: parts that do not belong together, an ended certificate and a later format are named")
    func mixed() throws {
        let (one, other) = (try invitation(), try invitation())
        func text(key: [UInt8], caCertificates: [UInt8]) -> String {
            let member = Certificates.Issued(certificate: one.member.certificate, key: key)
            return Invitation(address: one.address, bootstrap: [], member: member, caCertificates: caCertificates).text
        }
        #expect(refusal(text(key: other.member.key, caCertificates: one.caCertificates)).contains("its key"))
        #expect(refusal(text(key: one.member.key, caCertificates: other.caCertificates)).contains("is not signed by"))
        #expect(refusal(one.text.replacing("address 10.0.0.2", with: "address 10.0.0.3")).contains("not for 10.0.0.3"))
        #expect(refusal(one.text.replacing("10.0.0.2:4001", with: "10.0.0.2:0")).contains("no address"))
        #expect(refusal(one.text.replacing("\n", with: " ")).contains("joined"))
        #expect(refusal(one.text, now: .max).contains("has expired"))
        #expect(refusal(one.text, now: 0).contains("is not valid before"))
        #expect(refusal(one.text.replacing("Patina invitation 1", with: "Patina invitation 2")).contains("newer version"))
    }

    @Test("CAs: of two certificates in one file, the one that matches the key signs")
    func twoAuthorities() throws {
        let (old, new) = (try Certificates.makeCA(), try Certificates.makeCA())
        let both = Certificates.Issued(certificate: old.certificate + new.certificate, key: new.key)
        let signer = try Certificates.Signer(both, of: .init(certificate: "certificate", key: "key"))
        let member = try X509Certificate(pem: Certificates.makeMember(at: Self.address, by: signer).certificate)
        #expect(try member.isSigned(byOneOf: [X509Certificate(pem: new.certificate)]))
        #expect(try !member.isSigned(byOneOf: [X509Certificate(pem: old.certificate)]))
    }

    @Test("configurations: that of an agent which was alone keeps all but its gossip's address and security")
    func changed() throws {
        let member = MemberConfiguration(bind: Self.address, address: Self.address, bootstrap: ["10.0.0.1:4001"], folder: "/a \"b\"")
        let former = """
            [db]
            path = "state.db"
            [ gossip ] # alone
              addr="127.0.0.1:4001"
            plaintext = true
            region = "ams"
            [api]
            addr = "127.0.0.1:8080"
            """
        let changed = try AgentConfiguration.parse(try #require(member.text(changing: former)), file: "config.toml")
        #expect(changed.gossip.bind == Self.address && changed.gossip.bootstrap == ["10.0.0.1:4001"] && changed.gossip.region == "ams")
        #expect(changed.gossip.security == .mutual(server: member.member, ca: "/a \"b\"/ca_cert.pem", client: member.member))
        #expect(changed.api.bind == [Address(ipv4: 0x7F00_0001, port: 8_080)])
        #expect(member.text(changing: "gossip = { addr = \"127.0.0.1:4001\", plaintext = true }") == nil)
    }
}
