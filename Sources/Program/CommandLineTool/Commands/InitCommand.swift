import ArgumentParser
import Foundation
import PathCalls

/// `weir init [FOLDER]`, which creates a small project.
struct InitCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a project with a stream, sample input and a test.",
        discussion: """
            The stream counts the clicks on each page per minute. No file is created if one of them already \
            exists.

              weir init
              weir init clicks --language sql
            """
    )

    @Argument(help: "The folder of the project, which is created if necessary.", completion: .directory)
    var folder = "."

    @Option(help: "The language of the job.")
    var language = ProjectTemplate.fluentai

    func perform(_ console: Console) -> CommandStatus {
        let prefix =
            [".", ""].contains(self.folder) ? "" : self.folder.hasSuffix("/") ? self.folder : self.folder + "/"
        let files = self.language.files.map { (path: prefix + $0.name, text: $0.text) }
        let existing = files.map(\.path).filter { (try? FileManager.default.attributesOfItem(atPath: $0)) != nil }
        guard existing.isEmpty else {
            console.note("error: '\(existing[0])' already exists; name another folder, as in: weir init clicks")
            return .refused
        }
        for (index, file) in files.enumerated() {
            do {
                let url = URL(filePath: file.path)
                try FileManager.default.createDirectory(
                    at: url.deletingLastPathComponent(),
                    withIntermediateDirectories: true
                )
                try Data((file.text + "\n").utf8).write(to: url, options: .withoutOverwriting)
            } catch {
                for created in files[..<index] { try? FileManager.default.removeItem(atPath: created.path) }
                let ends = file.path.indices.filter { file.path[$0] == "/" }
                let obstacle: String? = ends.map { String(file.path[..<$0]) }.first(where: PathCalls.isRegularFile)
                let reason: String? = obstacle.map { "'\($0)' is not a directory" }
                console.note("error: cannot create '\(file.path)': \(reason ?? error.localizedDescription)")
                return .failed
            }
        }
        for file in files { console.write("created \(file.path)") }
        console.write("\nRun these commands\(prefix.isEmpty ? "" : " in '\(self.folder)'") next:\n")
        for line in self.language.nextCommands { console.write("  " + line) }
        return .done
    }
}
