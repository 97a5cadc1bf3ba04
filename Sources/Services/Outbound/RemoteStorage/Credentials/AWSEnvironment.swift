internal import Platform

/// The profiles in the shared configuration and credentials files of AWS tools.
package struct Profiles: Sendable {
    private(set) var sections: [String: [String: String]] = [:]

    /// Reads both files; a setting that is indented below `s3 =` gets a name such as `s3.endpoint_url`.
    package init(configuration: String, credentials: String) {
        for text in [configuration, credentials] {
            var (section, parent) = ("", "")
            for line in text.drop(while: { $0 == "\u{FEFF}" }).split(whereSeparator: \.isNewline) {
                let content = line.trimmed
                if content.hasPrefix("[") {
                    let words = content.dropFirst().prefix { $0 != "]" }.split { $0.isWhitespace || $0 == "\"" }
                    section = words.dropFirst(words.count > 1 && words[0] == "profile" ? 1 : 0).joined(separator: " ")
                    parent = ""
                    if self.sections[section] == nil { self.sections[section] = [:] }
                } else if content.first?.isLetter == true, let sign = content.firstIndex(of: "=") {
                    let (name, rest) = (content[..<sign].trimmed.lowercased(), content[sign...].dropFirst())
                    let value = rest[..<(rest.firstRange(of: " #")?.lowerBound ?? rest.endIndex)].trimmed
                    if line.first?.isWhitespace != true { parent = value.isEmpty ? name.prefix(64) + "." : "" }
                    if !value.isEmpty { self.sections[section]?[parent + name] = value }
                }
            }
        }
    }
}

extension StringProtocol {
    var trimmed: String { String(self.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed()) }
}

/// The variables and files that configure AWS tools in this process.
struct AWSEnvironment: Sendable {
    static let lendingVariable = "WEIR_LENDS_S3_CREDENTIALS"

    /// The maximum size of a file or response with credentials, beyond which it is not used.
    static let bytesLimit = 4 << 20

    var variable: @Sendable (String) -> String? = { ProcessEnvironment.value($0) }

    /// The profile that a parameter names, which takes precedence over the keys in the variables.
    var chosenProfile: String?

    var isLending: Bool { self.variable(Self.lendingVariable) != nil }
    var namedProfile: String? {
        self.chosenProfile ?? self.variable("AWS_PROFILE") ?? self.variable("AWS_DEFAULT_PROFILE")
    }
    var region: String? { self.variable("AWS_REGION") ?? self.variable("AWS_DEFAULT_REGION") ?? self.profile["region"] }

    private var profile: [String: String] { self.profiles.sections[self.namedProfile ?? "default"] ?? [:] }

    private var profilePaths: [String?] {
        [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")].map { variable, name in
            let path = self.variable(variable) ?? "~/.aws/\(name)"
            return path.hasPrefix("~/") ? self.variable("HOME").map { $0 + path.dropFirst() } : path
        }
    }

    /// The current content of the files, which other tools rewrite when they renew credentials.
    var profiles: Profiles {
        let texts = self.profilePaths.map { $0.flatMap(Self.text) ?? "" }
        return Profiles(configuration: texts[0], credentials: texts[1])
    }

    /// The files and folders that may contain credentials.
    var secretPaths: [String] {
        var paths = self.profilePaths + [self.variable("HOME").map { $0 + "/.aws" }]
        paths += ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"].map(self.variable)
        paths += self.profiles.sections.values.map { $0["web_identity_token_file"] }
        return paths.compactMap { $0 }.filter { $0 != "/dev/null" }
    }

    func endpoint(of service: String) -> String? {
        if let url = self.variable("AWS_ENDPOINT_URL_\(service.uppercased())") ?? self.variable("AWS_ENDPOINT_URL") {
            return url
        }
        let profile = self.profile
        let services = profile["services"].flatMap { self.profiles.sections["services \($0)"] } ?? profile
        return services["\(service).endpoint_url"] ?? profile["endpoint_url"]
    }

    static func text(ofFile path: String) -> String? {
        (try? WholeFile.read(path, byteLimit: self.bytesLimit)).map { String(decoding: $0, as: UTF8.self) }
    }
}
