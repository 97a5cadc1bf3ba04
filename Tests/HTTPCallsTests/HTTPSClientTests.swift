import Foundation
import HTTPCalls
import HTTPCore
import HTTPTestKit
import Testing

@Suite final class HTTPSClientTests {
    /// A self-signed certificate for `localhost` and 127.0.0.1, valid until 2126, and its key.
    private static let pem = """
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgsKOPSuXMkn4Y4+Fk
        AZTkzIfMe89JkmINtArYFVH02PqhRANCAARVgqJr3TnIBQJq+li8BeoQdE6ROVHn
        SauqnGKeiFwRR5Garnf5rmQIcfxkPIR+hhge4YVUWcKG1yaxFsuan17k
        -----END PRIVATE KEY-----
        -----BEGIN CERTIFICATE-----
        MIIBnDCCAUGgAwIBAgIUORMj9XoSefbiSVwadv2/WWHeeQQwCgYIKoZIzj0EAwIw
        FDESMBAGA1UEAwwJbG9jYWxob3N0MCAXDTI2MTIyMjIxMjU1OFoYDzIxMjYxMTI4
        MjEyNTU4WjAUMRIwEAYDVQQDDAlsb2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjO
        PQMBBwNCAARVgqJr3TnIBQJq+li8BeoQdE6ROVHnSauqnGKeiFwRR5Garnf5rmQI
        cfxkPIR+hhge4YVUWcKG1yaxFsuan17ko28wbTAdBgNVHQ4EFgQU6ZaED4RV/VNt
        OGYgU5dUqI7TChUwHwYDVR0jBBgwFoAU6ZaED4RV/VNtOGYgU5dUqI7TChUwDwYD
        VR0TAQH/BAUwAwEB/zAaBgNVHREEEzARhwR/AAABgglsb2NhbGhvc3QwCgYIKoZI
        zj0EAwIDSQAwRgIhAP8DY1I7FBdNA9TZosnYMieHe1KFPP7mlXhENePvRLSOAiEA
        +oj96GeHpozmYhrtQScszC9SssuTGet/zkJsHiONPWY=
        -----END CERTIFICATE-----
        """

    private let path = FileManager.default.temporaryDirectory.path + "/weir-https-\(UUID().uuidString).pem"
    private let server: ScriptedServer

    init() throws {
        try Self.pem.write(toFile: self.path, atomically: false, encoding: .utf8)
        self.server = try ScriptedServer(pemPath: self.path) { .status(200, $0.body) }
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    @Test(arguments: ["localhost", "localhost.", "127.0.0.1"])
    func `a trusted certificate for the host is accepted, and the connection is reused`(host: String) async throws {
        let client = OutboundClient.make { $0.authoritiesPath = self.path }
        let body = [UInt8](repeating: 0x61, count: 200_000)

        for _ in 0..<2 {
            let response = try await client.call("https://\(host):\(self.server.port)", method: "POST") {
                $0.body = body
            }
            #expect(response.body.count == body.count)
        }

        #expect(self.server.connectionCount == 1)
    }

    @Test func `a certificate that the system does not trust is refused`() async {
        let failure = await OutboundClient.make().failure("https://localhost:\(self.server.port)")

        #expect(failure?.reason == .untrustedCertificate)
        #expect(self.server.requests.isEmpty)
    }

    @Test func `a certificate for the address does not vouch for a name that resolves to it`() async {
        let client = OutboundClient.make { $0.authoritiesPath = self.path }

        let failure = await client.failure("https://other.test:\(self.server.port)")

        #expect(failure?.description.contains("another host name") == true)
        #expect(self.server.requests.isEmpty)
    }
}
