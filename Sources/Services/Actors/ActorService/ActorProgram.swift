package import ActorsCore
package import DataCore
package import Engine
package import FluentSyntax
package import JobPlan
package import WireFormat

/// The stored form of a program's actors, from which any node of the cluster can run them.
package struct ActorProgram: Hashable, Sendable {
    private struct Definition: Hashable, Sendable {
        let name: String
        let range: SourceRange

        /// The values of the program's options, encoded by ``OptionValues``.
        let values: [UInt8]
    }

    /// The resource limits for handling one message.
    private struct Limits: Hashable, Sendable {
        var steps: Int64
        var memoryBytes: Int64
    }

    /// The job that runs the program.
    ///
    /// The actors run for as long as the job does.
    package var job: UInt64 = 0
    private let sourceName: String
    private let source: [UInt8]
    private let parameters: [String: String]
    private let limits: Limits
    private let definitions: [Definition]
    package private(set) var outlines: [ActorOutline]

    /// The names of the program's services.
    package private(set) var services: [String] = []

    package static let space = KeySpace.programs.rawValue

    /// Creates the stored form of a program's actors.
    ///
    /// `lambdas` is the index of the program's functions.
    package init(
        _ definitions: [ActorDefinition],
        _ actors: CompiledActors,
        _ source: SourceFile,
        _ lambdas: LambdaIndex,
        parameters: [String: String],
        limits: MachineLimits
    ) throws(MessageError) {
        self.outlines = ActorOutline.all(of: actors, limits: limits)
        self.services = actors.tasks.services.map(\.name)
        self.sourceName = source.name
        self.source = source.bytes
        self.parameters = parameters
        self.limits = Limits(steps: Int64(limits.steps), memoryBytes: Int64(limits.memoryBytes))
        var encoded: [Definition] = []
        for definition in definitions {
            let values = try OptionValues(lambdas).encode(definition.values)
            encoded.append(Definition(name: definition.name, range: definition.range, values: values))
        }
        self.definitions = encoded
    }

    /// Returns whether this program has the same source as `other` and has been evaluated at least as far.
    package func includes(_ other: ActorProgram) -> Bool {
        self.source == other.source && self.progress >= other.progress
    }

    /// How far the program's top-level code has been evaluated.
    ///
    /// The first definition covers all functions, and its source range marks the next form to evaluate.
    private var progress: (Int, Int) { (self.definitions.count, self.definitions.first?.range.start ?? 0) }

    /// A revision number that increases whenever the program's top-level code adds definitions.
    package var revision: Int64 { Int64(self.progress.0) << 32 | Int64(self.progress.1) }

    package var sourceFile: SourceFile { SourceFile(name: self.sourceName, bytes: self.source) }

    /// Returns the key under which the cluster stores a program's actors, or nil if the name is too long.
    package static func key(of program: String) -> DataKey? { DataKey(Self.space, program.utf8) }

    /// Compiles the actors from the stored source.
    ///
    /// Throws an error if the program fails validation on this node, which means that a different version of Weir
    /// stored it.
    package func compiled(
        checking connectors: any ConnectorChecking,
        timeZones: (Program, _ parameters: [String: String]) -> TimeZones
    ) throws -> (actors: CompiledActors, limits: MachineLimits) {
        guard let program = Frontend.check(self.sourceFile, connectors: connectors).program else {
            throw MessageError.invalid("the program", offset: 0)
        }
        let values = OptionValues(LambdaIndex(program))
        let definitions = try self.definitions.map {
            try ActorDefinition(name: $0.name, values: try values.decode($0.values), range: $0.range)
        }
        var limits = MachineLimits(steps: Int(self.limits.steps), memoryBytes: Int(self.limits.memoryBytes))
        limits.timeZones = timeZones(program, self.parameters)
        return (try CompiledActors(definitions, parameters: self.parameters), limits)
    }

    // MARK: Encoding

    private static let form: UInt8 = 1

    package var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(Self.form)
        writer.write(self.job)
        writer.write(self.sourceName)
        writer.write(self.source)
        writer.write(self.limits.steps)
        writer.write(self.limits.memoryBytes)
        writer.write(self.parameters.sorted { $0.key < $1.key }) { parameter, writer in
            writer.write(parameter.key)
            writer.write(parameter.value)
        }
        writer.write(self.definitions) { definition, writer in
            writer.write(definition.name)
            writer.write(Int64(definition.range.start))
            writer.write(Int64(definition.range.end))
            writer.write(definition.values)
        }
        writer.write(self.outlines) { outline, writer in outline.write(to: &writer) }
        writer.write(self.outlines) { outline, writer in writer.write(outline.isDurable) }
        writer.write(self.outlines) { outline, writer in writer.write(outline.placement?.rawValue ?? "") }
        // Older versions reject trailing bytes, but they cannot run services either.
        if !self.services.isEmpty { writer.write(self.services) { name, writer in writer.write(name) } }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        guard try reader.read(UInt8.self) == Self.form else { throw .invalid("the format of a program", offset: 0) }
        self.job = try reader.read()
        self.sourceName = try reader.readText()
        self.source = try reader.readBytes()
        self.limits = Limits(steps: try reader.read(), memoryBytes: try reader.read())
        let parameters = try reader.readArray { reader throws(MessageError) in
            (try reader.readText(), try reader.readText())
        }
        self.parameters = Dictionary(parameters) { $1 }
        self.definitions = try reader.readArray { reader throws(MessageError) in
            Definition(
                name: try reader.readText(),
                range: SourceRange(start: try reader.readCount(), end: try reader.readCount()),
                values: try reader.readBytes()
            )
        }
        self.outlines = try reader.readArray { reader throws(MessageError) in try ActorOutline(from: &reader) }
        if reader.count > 0 {
            let flags = try reader.readArray { reader throws(MessageError) in try reader.readFlag() }
            for (place, flag) in zip(self.outlines.indices, flags) { self.outlines[place].isDurable = flag }
        }
        if reader.count > 0 {
            let names = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            for (place, name) in zip(self.outlines.indices, names) {
                self.outlines[place].placement = ActorPlacement(rawValue: name)
            }
        }
        if reader.count > 0 {
            self.services = try reader.readArray { reader throws(MessageError) in try reader.readText() }
        }
        try reader.end()
    }
}
