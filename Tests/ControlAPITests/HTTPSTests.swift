import APIClient
import ClusterService
import Foundation
import Testing

@testable import ControlAPI

@Suite struct HTTPSTests {
    /// The key of a certificate for localhost that only these tests use.
    private static let key = """
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgsKOPSuXMkn4Y4+Fk
        AZTkzIfMe89JkmINtArYFVH02PqhRANCAARVgqJr3TnIBQJq+li8BeoQdE6ROVHn
        SauqnGKeiFwRR5Garnf5rmQIcfxkPIR+hhge4YVUWcKG1yaxFsuan17k
        -----END PRIVATE KEY-----
        """
    private static let certificate = """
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

    @Test(arguments: [("TLSv1", false), ("TLSv1_1", false), ("TLSv1_2", true), ("TLSv1_3", true)])
    func `clients need at least TLS 1.2`(newest: String, isServed: Bool) async throws {
        let reply = try await Self.serving { server, _ in try Self.request(from: server, version: newest) }

        #expect(reply == (isServed ? "HTTP/1.1 200 OK" : "TLSV1_ALERT_PROTOCOL_VERSION"))
    }

    @Test(arguments: ["127.0.0.1", "localhost"])
    func `the client accepts a certificate of its authority for the host`(host: String) async throws {
        let status = try await Self.serving { server, authority in
            let client = try ControlClient(
                server: NodeAddress(host: host, port: server.port),
                token: nil,
                trusting: authority
            )
            return try client.send(.get, "/healthz").status
        }

        #expect(status == 200)
    }

    @Test func `the client refuses a certificate of an unknown authority`() async throws {
        let problem = try await Self.serving { server, _ in
            do {
                return "\(try ControlClient(server: server, token: nil, trusting: nil).send(.get, "/healthz"))"
            } catch {
                return "\(error)"
            }
        }

        #expect(problem.contains("WEIR_AUTHORITY"))
    }

    /// Runs `body` with the address of a node that serves HTTPS, and with the path of its certificate.
    private static func serving<Value: Sendable>(
        _ body: @escaping @Sendable (NodeAddress, String) throws -> Value
    ) async throws -> Value {
        let place = FileManager.default.temporaryDirectory.path + "/weir-https-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: place) }  // A leftover temporary file is harmless.
        try Self.certificate.write(toFile: place + "/chain.pem", atomically: false, encoding: .utf8)
        try Self.key.write(toFile: place + "/key.pem", atomically: false, encoding: .utf8)
        var access = ControlAccess()
        access.certificate = (place + "/chain.pem", place + "/key.pem")
        return try await askingNode(access) { try body($0.server, place + "/chain.pem") }
    }

    /// Returns the status line, or the reason why the handshake failed.
    ///
    /// The client is Python's, not Weir's own.
    private static func request(from server: NodeAddress, version: String) throws -> String {
        let script = """
            import socket, ssl
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.set_ciphers("ALL:@SECLEVEL=0")
            context.minimum_version, context.maximum_version = ssl.TLSVersion.TLSv1, ssl.TLSVersion.\(version)
            try:
                connection = context.wrap_socket(socket.create_connection(("\(server.host)", \(server.port)), 60))
                connection.sendall(b"GET /healthz HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n")
                print(connection.makefile().readline().strip(), end="")
            except ssl.SSLError as error:
                print(error.reason, end="")
            """
        let (process, output) = (Process(), Pipe())
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = ["python3", "-W", "ignore", "-c", script]
        process.standardOutput = output
        try process.run()
        return String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    }
}
