package import ConnectorKit
internal import FluentSyntax
package import JobsCore
internal import ObjectStorage
internal import PathCalls
internal import Storage
internal import TableKit

/// The calls of a stream's sources and sinks, from which both languages derive its ``StreamIdentity``.
package struct StreamCalls: Sendable {
    package typealias Named = (name: String, call: ConnectorSettings)

    /// A resource that a call names, and the servers that have it.
    private struct Address {
        let resource: String
        let servers: String

        var text: String { "\(self.resource)\0\(self.servers)" }
    }

    /// The maximum number of one source's topics or patterns that identify it.
    private static let addressLimit: Int = 256

    private let sources: [Named]
    private let sinks: [Named]
    private let declarations: [ConnectorDeclaration]
    private let hasOwnStore: Bool

    /// Collects the calls.
    ///
    /// `sinks` has the names in checkpoints, and omits the sinks of late and rejected records, which streams often
    /// share. `hasOwnStore` means that maps and queues belong to the program, unless it runs on a cluster.
    package init(sources: [Named], sinks: [Named], connectors: any ConnectorResolver, hasOwnStore: Bool) {
        (self.sources, self.sinks, self.hasOwnStore) = (sources, sinks, hasOwnStore)
        self.declarations = connectors.listed.flatMap(\.declarations)
    }

    /// Returns the identity, given the parameters that may select servers.
    package func identity(parameters: [String: String]) -> StreamIdentity {
        var identity = StreamIdentity()
        // A pipe has other records in every run, and cannot be resumed.
        guard !self.sources.contains(where: { self.isPipe($0.call) }) else { return identity }
        let outputs = self.sinks.map { ($0.name, self.addresses($0.call, parameters), self.evidence(in: $0.call)) }
        for (sink, addresses, _) in outputs {
            identity.sinks[sink] = Self.hash(addresses.map(\.resource).joined(separator: "\0"))
        }
        identity.needsState = self.sinks.contains { self.isExternal($0.call) }
        for (name, call) in self.sources {
            let inputs: [Address] = self.addresses(call, parameters)
            let isQueue: Bool = call.name == StoreConnector.queue.rawValue
            let read: ConnectorTraits.NewJobInput = isQueue ? .later : self.traits(of: call).newJobInput(call)
            if read == .unacknowledged { (identity.needsState, identity.acknowledges) = (true, true) }
            identity.sources[name] = Self.hash(inputs.map(\.resource).joined(separator: "\0"))
            for (sink, addresses, evidence) in outputs {
                identity.routes += inputs.map { input in
                    StreamIdentity.Route(
                        sink: sink,
                        input: Self.hash(input.resource),
                        key: Self.hash(([input] + addresses).map(\.text).joined(separator: "\0")),
                        evidence: read == .all ? evidence : .unneeded
                    )
                }
            }
        }
        return identity
    }

    private func traits(of call: ConnectorSettings) -> ConnectorTraits {
        if StoreConnector(rawValue: call.name) != nil { return ConnectorTraits(.entries) }
        return self.declarations.first { $0.name == call.name }?.traits ?? ConnectorTraits()
    }

    private func isPipe(_ call: ConnectorSettings) -> Bool {
        guard self.traits(of: call).resource == .files else { return call.name == StandardConnector.input }
        return call.texts.contains { ["-", "/dev/stdin"].contains($0) || PathCalls.isPipe($0) }
    }

    private func isExternal(_ sink: ConnectorSettings) -> Bool {
        switch self.traits(of: sink).resource {
        case .files, .console, .nothing: false
        case .entries: !self.hasOwnStore
        case .messages, .other: true
        }
    }

    private func evidence(in sink: ConnectorSettings) -> StreamIdentity.Evidence {
        let traits: ConnectorTraits = self.traits(of: sink)
        return switch traits.resource {
        case .files, .console, .nothing: .unneeded
        case .entries: .marker
        case .messages, .other: traits.hasWriterMarkers ? .marker : .state
        }
    }

    private func addresses(_ call: ConnectorSettings, _ parameters: [String: String]) -> [Address] {
        let traits: ConnectorTraits = self.traits(of: call)
        let names: [String]
        switch traits.resource {
        case .files: names = call.texts.map { "file " + Self.canonical($0) }
        case .messages: names = call.texts.map { "topic " + $0 }
        case .console, .nothing, .entries: names = [([call.name] + call.texts).joined(separator: " ")]
        case .other:
            // Such a connector may name its table or its data only among its options.
            let options: SettingValue? = call.texts.isEmpty ? .map(call.options) : call.options["properties"]
            names = [([call.name] + (call.texts.map(SettingValue.string) + [options ?? .nil]).map(Self.text)).joined()]
        }
        let servers: [String] = traits.serverSettings.compactMap { name in
            (call.options[name] ?? parameters[name].map(SettingValue.string)).map(Self.text)
        }
        return names.sorted().prefix(Self.addressLimit).map { Address(resource: $0, servers: servers.joined()) }
    }

    /// Returns a value without its secrets, which may change and must not be derivable from a marker.
    private static func text(of value: SettingValue) -> String {
        switch value {
        case .nil: ""
        case .boolean(let flag): " \(flag)"
        case .integer(let number): " \(number)"
        case .float(let number): " \(number)"
        case .string(let text), .call(let text), .other(let text): " " + Secret.withoutCredentials(text)
        case .list(let values): values.map(Self.text).joined()
        case .map(let entries):
            entries.filter { !Secret.isSecret($0.key) }.map { " \($0.key)\(Self.text(of: $0.value))" }.sorted().joined()
        }
    }

    package static func hash(_ text: String) -> String { String(CheckpointManifest.hash(text.utf8), radix: 36) }

    /// Returns the absolute form of a path, without `.` and `..`, and with the links resolved as far as it exists.
    package static func canonical(_ path: String) -> String {
        if let url = ObjectURL(path) { return String("\(url.with(key: url.folderPrefix))".dropLast()) }
        var resolved: String = path.hasPrefix("/") ? "" : PathCalls.real(".") ?? "."
        for name in path.split(separator: "/") where name != "." {
            if name == ".." {
                resolved = String(resolved[..<(resolved.lastIndex(of: "/") ?? resolved.startIndex)])
            } else {
                resolved = PathCalls.real("\(resolved)/\(name)") ?? "\(resolved)/\(name)"
            }
        }
        return resolved.isEmpty ? "/" : resolved
    }
}
