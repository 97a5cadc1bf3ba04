package import ConnectorKit

extension OptionDeclaration {
    /// The options that select how the values that JSON cannot represent become FluentAI values.
    package static let binaryValues = [
        OptionDeclaration("bytes", .word(["string", "hex"])), OptionDeclaration("floats", .word(["number", "text"])),
    ]
}
