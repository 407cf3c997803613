// The JavaScript SDK moves x-amz-* headers into a presigned URL, with the CRC32 of an empty body.
const assert = require("node:assert/strict");
const { S3, CopyObjectCommand, GetObjectCommand, PutObjectCommand, UploadPartCommand } = require("@aws-sdk/client-s3");
const { createPresignedPost } = require("@aws-sdk/s3-presigned-post");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

const s3 = new S3({ endpoint: process.env.ONE });
const Bucket = "presigned";
const Metadata = { colour: "dark red" };
const CONTENT = "some content";

async function send(command, method, body) {
  const response = await fetch(await getSignedUrl(s3, command), { method, body });
  const text = await response.text();
  assert.equal(response.status, 200, text);
  return { text, headers: response.headers };
}

async function put(Key) {
  await send(new PutObjectCommand({ Bucket, Key, Metadata }), "PUT", CONTENT);
}

async function copy(Key) {
  await s3.putObject({ Bucket, Key: "source", Metadata, Body: CONTENT });
  await s3.putObject({ Bucket, Key, Body: "old content" });
  await send(new CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/source` }), "PUT");
}

async function part(Key) {
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key, Metadata });
  const { headers } = await send(new UploadPartCommand({ Bucket, Key, UploadId, PartNumber: 1 }), "PUT", CONTENT);
  const Parts = [{ PartNumber: 1, ETag: headers.get("etag") }];
  await s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts } });
}

async function form(Key) {
  const Fields = { "x-amz-meta-colour": Metadata.colour };
  const { url, fields } = await createPresignedPost(s3, { Bucket, Key, Fields });
  const body = new FormData();
  for (const [name, value] of Object.entries(fields)) body.append(name, value);
  body.append("file", new Blob([CONTENT]), "file.txt");
  const response = await fetch(url, { method: "POST", body });
  assert.equal(response.status, 204, await response.text());
}

async function main() {
  await s3.createBucket({ Bucket });
  for (const write of [put, copy, part, form]) {
    try {
      await write(write.name);
      const { text, headers } = await send(new GetObjectCommand({ Bucket, Key: write.name }), "GET");
      assert.deepEqual([text, headers.get("x-amz-meta-colour")], [CONTENT, Metadata.colour]);
      console.log(`a presigned ${write.name} works`);
    } catch (error) {
      console.error(`a presigned ${write.name} fails: ${error.message}`);
      process.exitCode = 1;
    }
  }
}

main();
