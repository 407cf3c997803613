// Copies `source` to a bucket and back. All requests start at once, and the SDK queues them.
const fs = require("node:fs");
const { S3, paginateListObjectsV2 } = require("@aws-sdk/client-s3");

async function main() {
  const client = new S3({ endpoint: process.env.ONE });
  const Bucket = "javascript";
  const upload = (Key) => client.putObject({ Bucket, Key, Body: fs.readFileSync(`source/${Key}`) });
  const download = async ({ Key }) => {
    const { Body } = await client.getObject({ Bucket, Key });
    fs.writeFileSync(`javascript/${Key}`, await Body.transformToByteArray());
  };
  await client.createBucket({ Bucket });
  await Promise.all(fs.readdirSync("source").map(upload));
  for await (const page of paginateListObjectsV2({ client }, { Bucket })) {
    await Promise.all(page.Contents.map(download));
  }
}

main();
