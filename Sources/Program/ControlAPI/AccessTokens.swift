import APIClient
import Credentials
import Platform

/// The tokens that a file lets in, each with what the file calls it.
///
/// One stands on each line, perhaps with ` # NAME` behind it. Lines that are empty or begin with `#` say nothing.
struct AccessTokens: Sendable {
    /// Digests are compared, so that the time it takes says nothing of a token.
    private let names: [Digest: String]

    private static let fileBytesLimit = 1 << 20
    private static let tokenBytesMinimum = 16
    private static let blanks = Array(" \t\r".utf8)

    init(reading path: String) throws(ControlAccessError) {
        let bytes: [UInt8]?
        do {
            bytes = try WholeFile.read(path, byteLimit: Self.fileBytesLimit)
        } catch {
            throw ControlAccessError(reason: "\(error)")
        }
        guard let bytes else {
            throw ControlAccessError(reason: "can't take tokens from '\(path)': there is no such file")
        }
        try self.init(bytes, in: path)
    }

    /// `bytes` are those of the file at `path`.
    init(_ bytes: [UInt8], in path: String) throws(ControlAccessError) {
        var names: [Digest: String] = [:]
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        for (index, line) in lines.enumerated() {
            let line = Self.trimmed(line)
            guard let first = line.first, first != UInt8(ascii: "#") else { continue }
            let end = line.indices.dropFirst().first { index in
                line[index] == UInt8(ascii: "#") && Self.blanks.contains(line[index - 1])
            }
            let token = Self.trimmed(line[..<(end ?? line.endIndex)])
            guard token.count >= Self.tokenBytesMinimum else {
                throw ControlAccessError(
                    reason:
                        "can't take tokens from '\(path)': that on line \(index + 1) has \(token.count) bytes, and needs "
                        + "\(Self.tokenBytesMinimum); make one with 'openssl rand -hex 16'"
                )
            }
            let name = end.map { Self.trimmed(line[$0...].dropFirst()) } ?? []
            names[Digest(of: Array(token))] = name.isEmpty ? "line \(index + 1)" : String(decoding: name, as: UTF8.self)
        }
        guard !names.isEmpty else {
            throw ControlAccessError(reason: "can't take tokens from '\(path)': it has none; put one on each line")
        }
        self.names = names
    }

    private static func trimmed(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var bytes = bytes.drop { self.blanks.contains($0) }
        while let last = bytes.last, self.blanks.contains(last) { bytes.removeLast() }
        return bytes
    }

    /// What the file calls a token; nil for one that it doesn't have.
    func name(of token: String) -> String? { self.names[Digest(of: Array(token.utf8))] }
}
