import Foundation
import MarbleEnvironment
import NIOCore
import Testing

@testable import MarbleBackup

/// What is told to a store, and understood of it. `Tests/EndToEnd/test_backups_in_buckets.py` speaks with one.
@Suite struct S3Tests {
    /// Amazon's own examples, with their keys.
    @Test func `signatures are those of the specification`() {
        let signature = S3Signature(
            credentials: S3Credentials(
                accessKeyID: "AKIAIOSFODNN7EXAMPLE",
                secretAccessKey: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"),
            region: "us-east-1")
        let nothing = S3Signature.hash(Data())
        func signed(
            _ path: String, _ query: String, _ more: [(name: String, value: String)] = []
        ) -> String? {
            signature.authorization(
                method: "GET", path: path, query: query,
                headers: more + [
                    ("x-amz-date", "20130524T000000Z"), ("x-amz-content-sha256", nothing),
                    ("host", "examplebucket.s3.amazonaws.com"),
                ], bodyHash: nothing, time: "20130524T000000Z"
            ).split(separator: "=").last.map(String.init)
        }
        #expect(
            signed("/test.txt", "", [("range", "bytes=0-9")])
                == "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41")
        #expect(
            signed("/", "max-keys=2&prefix=J")
                == "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")
    }

    @Test func `responses are parsed completely or not at all`() {
        let text = """
            <?xml version="1.0"?><!-- a > b --><s3:R xmlns:s3="x"><Key>a&amp;lt;&#39;&#xE9;<![CDATA[<&>]]></Key><Token /></s3:R>
            """
        let document = S3Element.parse(ByteBuffer(string: text))
        #expect(document?.name == "R")
        #expect(document?["Key"] == "a&lt;'é<&>")
        #expect(document?["Token"] == "")
        for count in 0..<text.utf8.count {
            #expect(S3Element.parse(ByteBuffer(bytes: text.utf8.prefix(count))) == nil)
        }
        for flawed in ["<a></b>", "<a>&#xD800;</a>", "<a>&</a>", "</a>", "<>"] {
            #expect(S3Element.parse(ByteBuffer(string: flawed)) == nil)
        }
    }

    @Test func `addresses and credentials come from where other tools have them`() throws {
        let disk = VirtualFileSystem()
        func configuration(
            _ address: String, _ environment: [String: String], endpoint: String? = nil
        ) throws(BackupError) -> S3Configuration {
            try S3Configuration(
                address: address, endpoint: endpoint, environment: environment, fileSystem: disk)
        }
        let keys = ["AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"]
        let amazon = try configuration(
            "s3://backups/prices//daily/", keys.merging(["AWS_REGION": "eu-west-1"]) { $1 })
        #expect(amazon.prefix == "prices/daily/")
        #expect(amazon.server.host == "backups.s3.eu-west-1.amazonaws.com")
        #expect(amazon.server.pathHead == "/")
        let own = try configuration(
            "s3://backups", keys.merging(["AWS_ENDPOINT_URL": "http://other:1"]) { $1 },
            endpoint: "http://store:9000")
        #expect(own.server.host == "store" && own.server.port == 9000 && !own.server.isSecure)
        #expect(own.server.pathHead == "/backups/" && own.prefix.isEmpty)

        let missing = #expect(throws: BackupError.self) {
            try configuration("s3://backups", ["HOME": "home"])
        }
        #expect(missing?.message.contains("[default] of home/.aws/credentials") == true)
        try disk.createDirectory("home/.aws")
        let text = """
            [default]
            aws_access_key_id = first
            aws_secret_access_key = one
            [nightly]
            aws_access_key_id=second
            aws_secret_access_key=two=
            aws_session_token = three
            """
        try disk.writeFileAtomically("home/.aws/credentials", Array(text.utf8))
        #expect(
            try configuration("s3://backups", ["HOME": "home", "AWS_PROFILE": "nightly"])
                .credentials
                == S3Credentials(
                    accessKeyID: "second", secretAccessKey: "two=", sessionToken: "three"))
        for address in ["s3://", "s3:///prefix"] {
            #expect(throws: BackupError.self) { try configuration(address, keys) }
        }
        for endpoint in ["store:9000", "http://store:90000", "http://id:secret@store"] {
            #expect(throws: BackupError.self) {
                try configuration("s3://backups", keys, endpoint: endpoint)
            }
        }
        #expect(throws: BackupError.self) {
            try configuration("s3://backups", ["HOME": "home", "AWS_ACCESS_KEY_ID": "id"])
        }
        let fromFiles = try configuration("s3://backups", keys.mapValues { $0 + "\n" })
        #expect(fromFiles.credentials == amazon.credentials)
    }
}
