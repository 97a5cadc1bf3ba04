internal import Glibc

/// The environment of this process.
package enum ProcessEnvironment {
    /// Returns the value of an environment variable, or nil if it is unset or empty.
    package static func value(_ name: String) -> String? {
        guard let value = unsafe getenv(name) else { return nil }
        let text = unsafe String(cString: value)
        return text.isEmpty ? nil : text
    }

    /// The host name of this machine, or an empty string if it has none.
    package static var machineName: String {
        // Linux allows 64 bytes plus the terminating zero.
        var name = [CChar](repeating: 0, count: 65)
        guard unsafe gethostname(&name, name.count) == 0 else { return "" }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
