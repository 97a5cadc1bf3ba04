package import ConnectorKit

/// A source that converts rows or messages to the records of FluentAI, which may lose information.
package protocol ConvertingSource: Source {
    var losses: LossWarnings { get set }
}

/// The receiver of the warnings of a ``ConvertingSource``.
package struct LossWarnings: Sendable {
    /// The function that each reader calls once for each warning, on its own thread.
    package var report: @Sendable (String) -> Void = { _ in }

    /// Whether the job writes a topic without copying the keys of its input messages.
    package var dropsKeys = false

    package init() {}
}

extension OptionDeclaration {
    /// The options that select how the values that JSON cannot represent become FluentAI values.
    package static let binaryValues = [
        OptionDeclaration("bytes", .word(["string", "hex"])), OptionDeclaration("floats", .word(["number", "text"])),
    ]
}
