internal import ConnectorKit
private import Glibc

/// The home directory of the user who runs the process.
enum HomeDirectory {
    /// The value of `HOME`, or nil if it is not set.
    static var path: String? {
        guard let value = unsafe getenv("HOME") else { return nil }
        let text = unsafe String(cString: value)
        return text.isEmpty ? nil : text
    }
}

extension ArgumentsDeclaration {
    /// Declares arguments that are local paths.
    static func paths(_ noun: String, count: ClosedRange<Int>) -> ArgumentsDeclaration {
        ArgumentsDeclaration(noun, count: count) { text, _ in
            LocalPath.problem(with: text, home: HomeDirectory.path)
        }
    }
}

extension ConnectorSettings {
    /// The arguments, resolved as paths on this machine.
    var paths: [String] { self.texts.map { LocalPath.resolved($0, home: HomeDirectory.path) } }
}
