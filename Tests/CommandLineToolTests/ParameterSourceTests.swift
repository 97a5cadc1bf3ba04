import ArgumentParser
import Foundation
import Testing

@testable import CommandLineTool

/// Tests the sources from which `-D` reads values that must not appear on a command line.
@Suite struct ParameterSourceTests {
    /// Calls `body` with the path of a file that contains `text`.
    private static func withFile(_ text: String, _ body: (String) throws -> Void) throws {
        let path = FileManager.default.temporaryDirectory.path + "/weir-parameter-\(UUID().uuidString)"
        try Data(text.utf8).write(to: URL(filePath: path))
        defer { try? FileManager.default.removeItem(atPath: path) }  // A leftover temporary file is harmless.
        try body(path)
    }

    @Test func `a value is read from a file, without its final newline`() throws {
        try Self.withFile("S3 cret=@\n") { path in
            let arguments = ["run", "job.fl", "-D", "kafka.sasl.password@\(path)", "-Dother@\(path)", "--overwrite"]

            let resolved = try ParameterSources.resolved(arguments, variables: [:])

            let expected = ["-D", "kafka.sasl.password=S3 cret=@", "-D", "other=S3 cret=@"]
            #expect(resolved == ["run", "job.fl"] + expected + ["--overwrite"])
        }
    }

    @Test func `a file can supply several parameters, one per line`() throws {
        try Self.withFile("# of the cluster in the cellar\nkafka.brokers=a:9092\n\nx=1=2\r\n") { path in
            let resolved = try ParameterSources.resolved(["submit", "a.fl", "-D", "@\(path)"], variables: [:])

            #expect(resolved == ["submit", "a.fl", "-D", "kafka.brokers=a:9092", "-D", "x=1=2"])
        }
    }

    @Test func `a bare name takes its value from the corresponding variable`() throws {
        let variables = ["WEIR_KAFKA_SSL_KEY_PASSWORD": "S3cret"]

        let known = try ParameterSources.resolved(["run", "-D", "kafka.ssl.key-password"], variables: variables)
        let unknown = try ParameterSources.resolved(["run", "-D", "other"], variables: variables)

        #expect(known == ["run", "-D", "kafka.ssl.key-password=S3cret"])
        #expect(unknown == ["run", "-D", "other"])
    }

    @Test func `an argument with an equals sign is used unchanged`() throws {
        let arguments = ["run", "-D", "user=@alice", "-Dmail=a@b", "--", "-D", "x@y"]

        let resolved = try ParameterSources.resolved(arguments, variables: [:])

        #expect(resolved == ["run", "-D", "user=@alice", "-D", "mail=a@b", "--", "-D", "x@y"])
    }

    @Test func `a missing or malformed file is reported by its path, without its contents`() throws {
        try Self.withFile("S3cret\n") { path in
            for text in ["@\(path)", "name@\(path).none"] {
                let error = #expect(throws: ValidationError.self) {
                    try ParameterSources.resolved(["run", "-D", text], variables: [:])
                }
                #expect(error?.message.contains(path) == true)
                #expect(error?.message.contains("S3cret") == false)
            }
        }
    }
}
