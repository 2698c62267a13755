// Goal: every kind of credential leads to the right principal, and nothing else is accepted.

import PatinaAccess
import PatinaJSON
import PatinaStore
import Testing

/// Knows the user of RFC 7677, whose password is `pencil`.
private struct OneToken: TokenSource {
    private let user = TokenBearer(Rights(name: "user")) { _ in {} }

    func bearer(of token: String) -> TokenBearer? { token == "pencil" ? user : nil }

    func bearer(named name: String, where isProved: (ScramVerifier) -> Bool) -> TokenBearer? {
        scramVerifier(named: name).map(isProved) == true ? user : nil
    }

    func scramVerifier(named name: String) -> ScramVerifier? {
        guard name == "user", let salt = Base64.decoded(Array("W22ZaJ0SNY7soEsUEjb6gQ==".utf8)) else { return nil }
        return ScramVerifier(password: Array("pencil".utf8), salt: salt)
    }
}

@Suite struct AuthenticatorTests {
    private let authenticator = Authenticator(sharedToken: "secret", namedTokens: OneToken())

    @Test("authenticator: a bearer token yields its principal")
    func bearerTokens() {
        #expect(authenticator.authenticate(token: "secret")?.rights == Rights.everything)
        #expect(authenticator.authenticate(token: "pencil")?.rights == Rights(name: "user"))
        let anonymous = Authenticator().authenticate(token: nil)
        #expect(anonymous != nil && anonymous?.rights == nil)
    }

    @Test("authenticator: a missing or almost correct token is rejected", arguments: [nil, "", "secre", "secret\0", "secrets", "Secret"])
    func wrongTokens(token: String?) {
        #expect(authenticator.authenticate(token: token?[...]) == nil)
    }

    @Test("authenticator: only the Bearer scheme carries a token")
    func headers() {
        let headers = ["Bearer a", "bEARER   a b", "Bearer ", "Bearer", "Basic a"]
        #expect(headers.map(Authenticator.bearerToken(in:)) == ["a", "a b", nil, nil, nil])
    }

    @Test("authenticator: the SCRAM exchange of RFC 7677 yields the token's principal")
    func scram() throws {
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
        let parameters = try #require(authenticator.scramParameters(user: "user"))
        let challenge = "r=\(nonce),s=\(Base64.text(parameters.salt)),i=\(parameters.iterations)"
        let message = Array("n=user,r=rOprNGfwEbeRWgbNEkqO,\(challenge),c=biws,r=\(nonce)".utf8)
        let proof = try #require(Base64.decoded(Array("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=".utf8)))
        let result = try #require(authenticator.authenticate(user: "user", proof: proof, authMessage: message))
        #expect(result.principal.rights?.name == "user")
        #expect(Base64.text(result.serverSignature) == "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        #expect(authenticator.authenticate(user: "user", proof: proof.reversed(), authMessage: message) == nil)
        #expect(authenticator.authenticate(user: "other", proof: proof, authMessage: message) == nil)
    }
}
