internal import Environment
internal import Platform
internal import Storage

/// The file `identity` in the state directory of a local stream, by which a later run recognises the stream.
///
/// Each line has a word and a value.
package struct StoredIdentity: Hashable, Sendable {
    private static let fileName: String = "identity"
    private static let bytesLimit: Int = 1 << 20

    /// The first name of the stream, which remains part of its transactional IDs and replication slots.
    var name: String

    /// The number by which the markers in the sinks refer to this state.
    var writer: Int64

    package var origin: RunOrigin

    /// The ``StreamIdentity/keys``.
    package var keys: Set<String>

    init(name: String, writer: Int64, origin: RunOrigin, keys: Set<String>) {
        (self.name, self.writer, self.origin, self.keys) = (name, writer, origin, keys)
    }

    /// Reads the file, or returns nil if it is missing or damaged.
    package init?(in directory: String) {
        guard let bytes = try? WholeFile.read("\(directory)/\(Self.fileName)", byteLimit: Self.bytesLimit) else {
            return nil
        }
        var values: [Substring: [String]] = [:]
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words: [Substring] = line.split(separator: " ")
            guard words.count == 2, let value = CheckpointManifest.unescaped(String(words[1])) else { continue }
            values[words[0], default: []].append(value)
        }
        guard let name = values["name"]?.first, let writer = values["writer"]?.first.flatMap({ Int64($0) }),
            let program = values["program"]?.first, let parameters = values["parameters"]?.first
        else { return nil }
        let origin = RunOrigin(program: program, parameters: parameters)
        self.init(name: name, writer: writer, origin: origin, keys: Set(values["route"] ?? []))
    }

    func write(in directory: String) throws(EnvironmentError) {
        let lines: [(String, String)] =
            [
                ("name", self.name), ("writer", String(self.writer)), ("program", self.origin.program),
                ("parameters", self.origin.parameters),
            ] + self.keys.sorted().map { ("route", $0) }
        let text: String = lines.map { "\($0) \(CheckpointManifest.escaped($1))\n" }.joined()
        try WholeFile.write(Array(text.utf8), to: "\(directory)/\(Self.fileName)")
    }
}

/// The file and the parameters of a program that `weir run` runs.
package struct RunOrigin: Hashable, Sendable {
    /// The canonical path of the file.
    package let program: String

    /// The hash of the parameters.
    package let parameters: String

    /// A name for the program with these parameters and routes, which is valid as the name of a directory.
    package func name(withKeys keys: [String]) -> String {
        let file: Substring = self.program.split(separator: "/").last ?? ""
        let stem: String = String(file.prefix { $0 != "." }.prefix(40))
        return "\(stem)-" + StreamCalls.hash(([self.program, self.parameters] + keys).joined(separator: "\0"))
    }
}

extension RunOrigin {
    package init(path: String, parameters: [String: String]) {
        self.init(program: StreamCalls.canonical(path), parameters: String(Self.hash(of: parameters), radix: 36))
    }

    /// Returns the hash of a program's own parameters, which are those without a dot in their names.
    package static func hash(of parameters: [String: String]) -> UInt64 {
        let texts: [String] = parameters.filter { !$0.key.contains(".") }.map { "\($0)=\($1)" }.sorted()
        return CheckpointManifest.hash(texts.joined(separator: "\0").utf8)
    }
}
