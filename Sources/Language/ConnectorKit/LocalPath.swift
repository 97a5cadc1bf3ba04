/// The resolution and validation of paths that appear in programs and on command lines.
///
/// | path                          | meaning                                                         |
/// | ----------------------------- | --------------------------------------------------------------- |
/// | `~`, `~/…`                    | the home directory or a path in it; `./~` is a literal name     |
/// | `file:///…`, `file:/…`        | the URL's path, with escapes such as `%20` decoded              |
/// | `s3://…`, any other scheme    | rejected, because it is not local                               |
/// | `$HOME/…`, `${DIR}/…`         | rejected, because only shells expand variables                  |
/// | `C:\…`, `C:/…`, `\\server\…`  | rejected, because it is a Windows path                          |
/// | a path with a NUL character   | rejected, because it is invalid                                 |
public enum LocalPath {
    /// Returns the resolved path, or the text unchanged if ``problem(with:home:)`` rejects it.
    ///
    /// `home` is the home directory, or nil if it is unknown.
    public static func resolved(_ text: String, home: String?) -> String {
        if let path = self.path(ofFileAddress: text) { return path }
        guard let home, text == "~" || text.hasPrefix("~/") else { return text }
        return home + text.dropFirst()
    }

    /// Returns nil if the text is a valid local path, and otherwise a phrase that describes the problem and gives
    /// advice.
    public static func problem(with text: String, home: String?) -> String? {
        if text.utf8.contains(0) {
            let shown = text.split(separator: "\0", omittingEmptySubsequences: false).joined(separator: #"\0"#)
            return "can't use '\(shown)' as a path: no name has a zero character; leave that out"
        }
        if text.hasPrefix("~") {
            let user = text.dropFirst().prefix { $0 != "/" }
            guard user.isEmpty else {
                // Without a slash this is an ordinary file name, such as that of a backup.
                guard text.contains("/") else { return nil }
                return "can't tell where '\(text)' is: write the path of \(user)'s home directory, or './\(text)' for "
                    + "a directory that is called so"
            }
            return home == nil ? "can't tell where '\(text)' is: HOME isn't set; write the whole path" : nil
        }
        if text.hasPrefix("${") || text.hasPrefix("$") && text.utf8.dropFirst().first.map(self.isLetter) == true {
            return
                "can't tell where '\(text)' is: a variable that a shell replaces; write the path, or './\(text)' for one "
                + "that is called so, or have the shell give it with -D"
        }
        if let windows = self.windowsProblem(text) { return windows }
        guard let scheme = self.scheme(of: text) else { return nil }
        guard scheme == "file" else {
            return "takes paths of this machine, and '\(text)' lies elsewhere; \(self.advice(for: scheme, text))"
        }
        guard self.path(ofFileAddress: text) == nil else { return nil }
        return "can't tell where '\(text)' is: an address of a file has three slashes; write 'file:///…', or the path"
    }

    /// Returns the URL scheme in lower case, or nil if there is none.
    private static func scheme(of text: String) -> String? {
        let scheme = text.utf8.prefix { $0 != UInt8(ascii: ":") }
        let rest = text.utf8.dropFirst(scheme.count)
        guard let first = scheme.first, self.isLetter(first), scheme.allSatisfy(self.isOfScheme) else { return nil }
        let name = String(decoding: scheme, as: UTF8.self).lowercased()
        return rest.starts(with: "://".utf8) || name == "file" && rest.starts(with: ":/".utf8) ? name : nil
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
    }

    private static func isOfScheme(_ byte: UInt8) -> Bool {
        self.isLetter(byte) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || "+-.".utf8.contains(byte)
    }

    /// Returns advice on how to access data with this URL scheme.
    private static func advice(for scheme: String, _ text: String) -> String {
        switch scheme {
        case "s3", "s3a", "s3n":
            "copy it with 'aws s3 cp --recursive', or mount the bucket ('rclone mount') and write the path of the mount"
        case "gs", "gcs":
            "copy it with 'gcloud storage cp --recursive', or mount the bucket ('gcsfuse') and write the path of the mount"
        case "hdfs", "viewfs", "webhdfs":
            "copy it with 'hdfs dfs -get' or 'hdfs dfs -put', or mount it ('hadoop-fuse-dfs') and write the path of the mount"
        case "abfs", "abfss", "wasb", "wasbs", "az", "azure", "adl":
            "copy it with 'azcopy copy', or mount it ('blobfuse2') and write the path of the mount"
        case "http", "https", "ftp":
            "fetch it first ('curl -O'), or pipe it into a job that reads (stdin)"
        default:
            "copy it here, or mount it, and write that path"
        }
    }

    /// Returns an error for a Windows path, which would otherwise be treated as a file name with unusual characters.
    private static func windowsProblem(_ text: String) -> String? {
        let bytes = Array(text.utf8.prefix(3))
        if bytes.starts(with: #"\\"#.utf8) {
            return "can't read or write '\(text)', a share of Windows; mount it and write the path of the mount"
        }
        guard bytes.count == 3, self.isLetter(bytes[0]), bytes[1] == UInt8(ascii: ":"),
            bytes[2] == UInt8(ascii: "\\") || bytes[2] == UInt8(ascii: "/"),
            // Two slashes indicate a URL with a one-letter scheme, not a drive.
            !text.dropFirst(2).hasPrefix("//")
        else { return nil }
        let rest = String(text.dropFirst(2).map { $0 == "\\" ? "/" : $0 })
        let drive = text.prefix(1).lowercased()
        return "can't read or write '\(text)', a path of Windows; below WSL it is '/mnt/\(drive)\(rest)'"
    }

    /// Returns the path in `file:///path`, `file://localhost/path` or `file:/path`, or nil for any other text.
    private static func path(ofFileAddress text: String) -> String? {
        guard self.scheme(of: text) == "file" else { return nil }
        var rest = text.dropFirst("file:".count)
        if rest.hasPrefix("//localhost/") {
            rest = rest.dropFirst("//localhost".count)
        } else if rest.hasPrefix("//") {
            rest = rest.dropFirst(2)
        }
        guard rest.hasPrefix("/") else { return nil }
        return self.withoutEscapes(rest)
    }

    /// Decodes percent escapes such as `%20`.
    ///
    /// A `%` that is not followed by two hexadecimal digits is kept.
    private static func withoutEscapes(_ text: Substring) -> String {
        guard text.contains("%") else { return String(text) }
        let bytes = Array(text.utf8)
        var path: [UInt8] = []
        var index = 0
        while index < bytes.count {
            if bytes[index] == UInt8(ascii: "%"), index + 2 < bytes.count,
                let byte = UInt8(String(decoding: bytes[index + 1...index + 2], as: UTF8.self), radix: 16), byte != 0
            {
                path.append(byte)
                index += 3
            } else {
                path.append(bytes[index])
                index += 1
            }
        }
        return String(decoding: path, as: UTF8.self)
    }
}
