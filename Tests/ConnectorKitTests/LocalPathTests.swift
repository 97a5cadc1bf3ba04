import ConnectorKit
import Testing

@Suite struct LocalPathTests {
    @Test(arguments: [
        ("~", "/homes/ada"), ("~/results", "/homes/ada/results"), ("./~/results", "./~/results"), ("~draft", "~draft"),
        ("file:///data/in.txt", "/data/in.txt"), ("file://localhost/data", "/data"), ("FILE:/data", "/data"),
        ("file:///a%20b/100%", "/a b/100%"), ("a:b/c", "a:b/c"), ("in/*.txt", "in/*.txt"), ("/data/~", "/data/~"),
        ("2026-01-01T10:00", "2026-01-01T10:00"),
    ])
    func `home directories and file URLs resolve to local paths`(text: String, path: String) {
        #expect(LocalPath.problem(with: text, home: "/homes/ada") == nil)
        #expect(LocalPath.resolved(text, home: "/homes/ada") == path)
    }

    @Test(arguments: [
        ("s3://bucket/out", "aws s3 cp"), ("hdfs://name/out", "hdfs dfs"), ("gs://bucket/a", "gcloud storage"),
        ("HTTPS://host/a.csv", "curl"), ("abfss://a@b/c", "azcopy"), ("sftp://host/a", "copy it to this machine"),
        (#"C:\data\in.txt"#, "'/mnt/c/data/in.txt'"), ("d:/data", "'/mnt/d/data'"),
        (#"\\server\share"#, "Windows share"),
        ("file://data/in", "three slashes"), ("~ada/in", "'./~ada/in'"), ("$HOME/out", "-D"), ("${OUT}", "-D"),
    ])
    func `a remote or unresolvable path is refused with advice`(text: String, advice: String) throws {
        let problem = try #require(LocalPath.problem(with: text, home: "/homes/ada"))

        #expect(problem.contains("'\(text)'"))
        #expect(problem.contains(advice), "\(problem)")
    }

    @Test(arguments: ["in.txt\0more", "/data/out\0", "~/\0", "file:///a\0"])
    func `a path that contains a NUL character is refused`(text: String) {
        #expect(LocalPath.problem(with: text, home: "/homes/ada")?.contains("NUL character") == true)
    }

    @Test func `a path in the home directory is refused if HOME is not set`() {
        #expect(LocalPath.problem(with: "~/results", home: nil)?.contains("HOME is not set") == true)
    }
}
