import ArgumentParser
import Environment
import JobManagement
import JobsCore
import Platform

/// Functions that read `-D` values from files and environment variables, because the command line is visible to every
/// user of the machine.
///
/// | Argument | Value |
/// | --- | --- |
/// | `name=value` | the given value |
/// | `name@file` | the contents of the file, without the trailing newline |
/// | `name` | the variable `WEIR_NAME`: the name in upper case, with `_` for each non-alphanumeric character |
/// | `@file` | one parameter for each `name=value` line; empty lines and lines that start with `#` are ignored |
enum ParameterSources {
    private static let bytesLimit = 1 << 20

    /// Returns the arguments with each `-D` value expanded to `name=value`.
    ///
    /// It also splits `-Dname=value`, which the parser would read as an option `Dname`. With `marksSecrets`, a value
    /// from a file or a variable is followed by the parameter that makes a cluster hide it.
    static func resolved(
        _ arguments: [String],
        variables: @autoclosure () -> [String: String],
        marksSecrets: Bool = false
    ) throws -> [String] {
        var resolved: [String] = []
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            guard argument != "--" else { return resolved + [argument] + rest }
            let isJoined = argument.hasPrefix("-D") && (argument.contains("=") || argument.contains("@"))
            guard argument == "-D" || isJoined, let text = isJoined ? String(argument.dropFirst(2)) : rest.popFirst()
            else {
                resolved.append(argument)
                continue
            }
            for parameter in try self.parameters(text, variables) {
                resolved += ["-D", parameter]
                guard marksSecrets, parameter != text else { continue }
                resolved += ["-D", JobSubmission.secrecyParameter(of: String(parameter.prefix { $0 != "=" })) + "="]
            }
        }
        return resolved
    }

    private static func parameters(_ text: String, _ variables: () -> [String: String]) throws -> [String] {
        guard !text.contains("=") else { return [text] }
        guard let at = text.firstIndex(of: "@") else {
            // If the variable is not set, the parser reports the error.
            return [variables()[self.variable(of: text)].map { "\(text)=\($0)" } ?? text]
        }
        let name = text[..<at]
        let content = try self.content(of: String(text[text.index(after: at)...]))
        guard name.isEmpty else { return ["\(name)=\(content)"] }
        let lines = content.split(whereSeparator: \.isNewline).filter { !$0.hasPrefix("#") }
        guard lines.allSatisfy({ $0.contains("=") }) else {
            throw ValidationError(
                "cannot read parameters from '\(text.dropFirst())': each line must have the form name=value or start "
                    + "with #"
            )
        }
        return lines.map { String($0) }
    }

    static func variable(of name: String) -> String {
        "WEIR_" + name.uppercased().map { $0.isASCII && ($0.isLetter || $0.isNumber) ? String($0) : "_" }.joined()
    }

    private static func content(of path: String) throws -> String {
        let bytes: [UInt8]?
        do {
            bytes = try WholeFile.read(path, byteLimit: self.bytesLimit)
        } catch {
            throw ValidationError("\(error)")
        }
        guard let bytes else {
            throw ValidationError("cannot read a parameter from '\(path)': there is no such file; check the path")
        }
        var text = String(decoding: bytes, as: UTF8.self)
        if text.last?.isNewline == true { text.removeLast() }
        return text
    }
}
