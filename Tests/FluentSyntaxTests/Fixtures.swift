import FluentSyntax

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The programs under `Fixtures/`: every code block of the specification, and later additions.
enum Fixtures {
    static let names = (1...8).map { "spec-0\($0).fl" }

    static func read(_ name: String) throws -> SourceFile {
        let folder = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
        let path = "\(folder)/Fixtures/\(name)"
        guard let file = unsafe fopen(path, "r") else { throw Missing(path: path) }
        defer { _ = unsafe fclose(file) }
        var bytes: [UInt8] = []
        // `fgetc` returns a negative value at the end of the file.
        while case let byte = unsafe fgetc(file), byte >= 0 { bytes.append(UInt8(byte)) }
        return SourceFile(name: name, bytes: bytes)
    }

    struct Missing: Error {
        let path: String
    }
}
