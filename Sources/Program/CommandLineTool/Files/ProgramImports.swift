import Environment
import FluentSyntax
import PathCalls
import Platform

/// Functions that read the files that a program imports.
enum ProgramImports {
    /// Returns the program bundled with its imports, or the errors if bundling fails.
    ///
    /// If the program is not a regular file (standard input, for example), its imports are resolved against the working
    /// directory.
    static func bundle(_ source: SourceFile) -> Result<SourceFile, ImportBundler.Failure> {
        // An editor may not have saved the file yet.
        let isUnsaved: Bool =
            source.name.hasPrefix("/") && PathCalls.real(source.name) == nil && !source.name.hasPrefix("/dev/")
        let identity =
            isUnsaved ? source.name : PathCalls.isRegularFile(source.name) ? PathCalls.real(source.name) : nil
        let main = ImportBundler.File(source: source, path: "", identity: identity ?? "")
        let root = identity == nil ? "" : self.directory(of: source.name)
        var loaded: [String: ImportBundler.File] = [:]
        return Result { () throws(ImportBundler.Failure) in
            try ImportBundler.bundle(main) { path, importer throws(ImportBundler.Unreadable) in
                try self.load(path, importer, root: root, loaded: &loaded)
            }
        }
    }

    /// Loads an imported file.
    ///
    /// Files are identified by their real paths. If the importing file is a symbolic link, the import is resolved
    /// relative to the link's target.
    private static func load(
        _ path: String,
        _ importer: ImportBundler.File,
        root: String,
        loaded: inout [String: ImportBundler.File]
    ) throws(ImportBundler.Unreadable) -> ImportBundler.File {
        let target = self.join(self.directory(of: importer.identity), path)
        guard let real = PathCalls.real(target) else {
            throw ImportBundler.Unreadable(EnvironmentError.last("import '\(target)'").description)
        }
        if let known = loaded[real] { return known }
        // Opening a pipe would block.
        guard PathCalls.isRegularFile(real) else {
            throw ImportBundler.Unreadable("cannot import '\(target)': it is not a regular file")
        }
        let short = self.normalised(self.join(self.directory(of: importer.path), path))
        let relative = PathCalls.real(self.join(root, short)) == real ? short : real
        do {
            let source = SourceFile(name: self.join(root, relative), bytes: try ProgramFile.read(real).bytes)
            let file = ImportBundler.File(source: source, path: relative, identity: real)
            loaded[real] = file
            return file
        } catch {
            throw ImportBundler.Unreadable(error.message)
        }
    }

    /// Returns the part of a path up to and including its last slash.
    private static func directory(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
    }

    private static func join(_ directory: String, _ path: String) -> String {
        path.hasPrefix("/") ? path : directory + path
    }

    /// Removes `.` and `name/..` from a path.
    private static func normalised(_ path: String) -> String {
        var parts: [Substring] = []
        for part in path.split(separator: "/") where part != "." {
            if part == "..", let last = parts.last, last != ".." { parts.removeLast() } else { parts.append(part) }
        }
        return (path.hasPrefix("/") ? "/" : "") + parts.joined(separator: "/")
    }
}
