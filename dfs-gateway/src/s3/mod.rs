//! The operations of S3. `s3s` answers all others with `NotImplemented`.

pub(crate) mod access;
mod acl;
mod blocks;
mod bucket;
mod buckets;
pub(crate) mod checksum;
mod content;
mod customer;
mod deletes;
pub(crate) mod echo;
mod encryption;
pub(crate) mod error;
mod key;
pub(crate) mod lifecycle;
mod listing;
mod lists;
mod names;
mod policy;
mod protection;
mod publish;
mod readable;
mod reads;
mod record;
mod settings;
mod sharing;
mod source;
mod tags;
pub(crate) mod transfer;
mod uploads;
mod writes;

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::host::SingleDomain;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{S3, S3Request, S3Response, S3Result, dto, s3_error};

use self::bucket::Bucket;
use self::settings::{CORS, PUBLIC_ACCESS_BLOCK, TAGS};

pub(crate) use self::bucket::{Settings, Store};
pub(crate) use self::customer::{OF_SOURCE, OWN};
pub(crate) use self::record::STORED_HEADERS;
pub(crate) use self::settings::cors_rules;

/// The longest is the list of 10,000 parts with their checksums.
const XML_MAX_BYTES: usize = 4 << 20;

type Answer<T> = S3Result<S3Response<T>>;

/// Marks the one answer in which S3 has an ETag without quotes. `s3s` always writes them.
#[derive(Clone)]
pub(crate) struct BareETag;

struct Operations(Arc<Store>);

pub(crate) fn service(store: &Arc<Store>, domain: Option<&str>) -> io::Result<S3Service> {
    let (mut builder, mut config) = (
        S3ServiceBuilder::new(Operations(Arc::clone(store))),
        S3Config::default(),
    );
    config.xml_max_body_size = XML_MAX_BYTES;
    (config.post_object_max_file_size, config.form_max_fields_size) = (0, 0);
    // The gateway has limited the body and read the request already. `s3s` must see the same
    // length and the same operation, whatever `x-id` says.
    config.put_object_max_size = None;
    config.normalize_content_length = false;
    config.operation_id_routing = false;
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));

    if let Some(domain) = domain {
        builder.set_host(
            SingleDomain::new(domain).map_err(|error| io::Error::other(format!("domain {domain:?}: {error}")))?,
        );
    }
    Ok(builder.build())
}

impl Operations {
    fn bucket<'a, T>(
        &self,
        request: &S3Request<T>,
        name: &'a str,
    ) -> impl Future<Output = S3Result<Bucket>> + use<'a, T> {
        let root = Bucket::root(&self.0, request);
        async move { root?.open(name).await }
    }
}

#[async_trait]
impl S3 for Operations {
    async fn list_buckets(&self, request: S3Request<dto::ListBucketsInput>) -> Answer<dto::ListBucketsOutput> {
        buckets::list(&Bucket::root(&self.0, &request)?, request.input)
            .await
            .map(S3Response::new)
    }

    async fn create_bucket(&self, request: S3Request<dto::CreateBucketInput>) -> Answer<dto::CreateBucketOutput> {
        buckets::create(
            &Bucket::root(&self.0, &request)?,
            &request.input,
            acl::Canned::of_request(&request.headers)?,
        )
        .await?;
        Ok(S3Response::new(dto::CreateBucketOutput {
            bucket_arn: None,
            location: Some(format!("/{}", request.input.bucket)),
        }))
    }

    async fn delete_bucket(&self, request: S3Request<dto::DeleteBucketInput>) -> Answer<dto::DeleteBucketOutput> {
        buckets::remove(&Bucket::root(&self.0, &request)?, &request.input.bucket).await?;
        Ok(S3Response::new(dto::DeleteBucketOutput::default()))
    }

    async fn head_bucket(&self, request: S3Request<dto::HeadBucketInput>) -> Answer<dto::HeadBucketOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        Ok(S3Response::new(dto::HeadBucketOutput {
            bucket_region: Some(self.0.settings.region.clone()),
            ..dto::HeadBucketOutput::default()
        }))
    }

    async fn get_bucket_location(
        &self,
        request: S3Request<dto::GetBucketLocationInput>,
    ) -> Answer<dto::GetBucketLocationOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        if bucket.visitor.identity.is_anonymous() && !sharing::is_public(&bucket).await? {
            return Err(s3_error!(AccessDenied));
        }
        let region = Some(bucket.store.settings.region.clone()).filter(|it| it != "us-east-1");
        Ok(S3Response::new(dto::GetBucketLocationOutput {
            location_constraint: region.map(Into::into),
        }))
    }

    async fn get_bucket_versioning(
        &self,
        request: S3Request<dto::GetBucketVersioningInput>,
    ) -> Answer<dto::GetBucketVersioningOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        Ok(S3Response::new(dto::GetBucketVersioningOutput::default()))
    }

    async fn get_bucket_acl(&self, request: S3Request<dto::GetBucketAclInput>) -> Answer<dto::GetBucketAclOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        acl::get(&bucket, &readable::readable(&bucket).await?)
            .await
            .map(S3Response::new)
    }

    async fn get_object_acl(&self, request: S3Request<dto::GetObjectAclInput>) -> Answer<dto::GetObjectAclOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let dto::GetBucketAclOutput { grants, owner } =
            acl::get(&bucket, &bucket.object(&request.input.key).await?.1.attributes).await?;
        Ok(S3Response::new(dto::GetObjectAclOutput {
            grants,
            owner,
            request_charged: None,
        }))
    }

    async fn get_bucket_policy(
        &self,
        request: S3Request<dto::GetBucketPolicyInput>,
    ) -> Answer<dto::GetBucketPolicyOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        let policy = Some(sharing::policy(&bucket, &request.input.bucket).await?);
        Ok(S3Response::new(dto::GetBucketPolicyOutput { policy }))
    }

    async fn put_bucket_policy(
        &self,
        request: S3Request<dto::PutBucketPolicyInput>,
    ) -> Answer<dto::PutBucketPolicyOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        sharing::set_policy(&bucket, &request.input.bucket, Some(&request.input.policy)).await?;
        Ok(S3Response::new(dto::PutBucketPolicyOutput::default()))
    }

    async fn delete_bucket_policy(
        &self,
        request: S3Request<dto::DeleteBucketPolicyInput>,
    ) -> Answer<dto::DeleteBucketPolicyOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        sharing::set_policy(&bucket, &request.input.bucket, None).await?;
        Ok(S3Response::new(dto::DeleteBucketPolicyOutput::default()))
    }

    async fn get_bucket_lifecycle_configuration(
        &self,
        request: S3Request<dto::GetBucketLifecycleConfigurationInput>,
    ) -> Answer<dto::GetBucketLifecycleConfigurationOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        Ok(S3Response::new(dto::GetBucketLifecycleConfigurationOutput {
            rules: Some(lifecycle::get(&bucket).await?),
            transition_default_minimum_object_size: None,
        }))
    }

    async fn put_bucket_lifecycle_configuration(
        &self,
        request: S3Request<dto::PutBucketLifecycleConfigurationInput>,
    ) -> Answer<dto::PutBucketLifecycleConfigurationOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let rules = request
            .input
            .lifecycle_configuration
            .ok_or_else(|| s3_error!(MalformedXML))?;
        lifecycle::set(&bucket, Some(rules)).await?;
        Ok(S3Response::new(dto::PutBucketLifecycleConfigurationOutput::default()))
    }

    async fn delete_bucket_lifecycle(
        &self,
        request: S3Request<dto::DeleteBucketLifecycleInput>,
    ) -> Answer<dto::DeleteBucketLifecycleOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        lifecycle::set(&bucket, None).await?;
        Ok(S3Response::new(dto::DeleteBucketLifecycleOutput::default()))
    }

    async fn get_object_lock_configuration(
        &self,
        request: S3Request<dto::GetObjectLockConfigurationInput>,
    ) -> Answer<dto::GetObjectLockConfigurationOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        Err(error::not_set("ObjectLockConfigurationNotFoundError"))
    }

    async fn put_bucket_acl(&self, request: S3Request<dto::PutBucketAclInput>) -> Answer<dto::PutBucketAclOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        acl::set_of_bucket(&bucket, &request.headers, request.input.access_control_policy.as_ref()).await?;
        Ok(S3Response::new(dto::PutBucketAclOutput::default()))
    }

    async fn put_object_acl(&self, request: S3Request<dto::PutObjectAclInput>) -> Answer<dto::PutObjectAclOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;

        reads::check_version(request.input.version_id.as_deref())?;
        acl::set_of_object(
            &bucket,
            &request.input.key,
            &request.headers,
            request.input.access_control_policy.as_ref(),
        )
        .await?;
        Ok(S3Response::new(dto::PutObjectAclOutput::default()))
    }

    async fn get_bucket_ownership_controls(
        &self,
        request: S3Request<dto::GetBucketOwnershipControlsInput>,
    ) -> Answer<dto::GetBucketOwnershipControlsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        Err(error::not_set("OwnershipControlsNotFoundError"))
    }

    async fn get_bucket_policy_status(
        &self,
        request: S3Request<dto::GetBucketPolicyStatusInput>,
    ) -> Answer<dto::GetBucketPolicyStatusOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        readable::readable(&bucket).await?;
        Ok(S3Response::new(dto::GetBucketPolicyStatusOutput {
            policy_status: Some(dto::PolicyStatus {
                is_public: Some(sharing::is_public(&bucket).await?),
            }),
        }))
    }

    async fn put_public_access_block(
        &self,
        request: S3Request<dto::PutPublicAccessBlockInput>,
    ) -> Answer<dto::PutPublicAccessBlockOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        sharing::set_block(&bucket, Some(request.input.public_access_block_configuration)).await?;
        Ok(S3Response::new(dto::PutPublicAccessBlockOutput::default()))
    }

    async fn get_public_access_block(
        &self,
        request: S3Request<dto::GetPublicAccessBlockInput>,
    ) -> Answer<dto::GetPublicAccessBlockOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let stored = settings::shown(&bucket, PUBLIC_ACCESS_BLOCK).await?;
        Ok(S3Response::new(dto::GetPublicAccessBlockOutput {
            public_access_block_configuration: Some(
                stored.ok_or_else(|| error::not_set("NoSuchPublicAccessBlockConfiguration"))?,
            ),
        }))
    }

    async fn delete_public_access_block(
        &self,
        request: S3Request<dto::DeletePublicAccessBlockInput>,
    ) -> Answer<dto::DeletePublicAccessBlockOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        sharing::set_block(&bucket, None).await?;
        Ok(S3Response::new(dto::DeletePublicAccessBlockOutput::default()))
    }

    async fn put_bucket_encryption(
        &self,
        request: S3Request<dto::PutBucketEncryptionInput>,
    ) -> Answer<dto::PutBucketEncryptionOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        encryption::set_default(&bucket, Some(&request.input.server_side_encryption_configuration)).await?;
        Ok(S3Response::new(dto::PutBucketEncryptionOutput::default()))
    }

    async fn get_bucket_encryption(
        &self,
        request: S3Request<dto::GetBucketEncryptionInput>,
    ) -> Answer<dto::GetBucketEncryptionOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        Ok(S3Response::new(dto::GetBucketEncryptionOutput {
            server_side_encryption_configuration: Some(encryption::default(&bucket).await?),
        }))
    }

    async fn delete_bucket_encryption(
        &self,
        request: S3Request<dto::DeleteBucketEncryptionInput>,
    ) -> Answer<dto::DeleteBucketEncryptionOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        encryption::set_default(&bucket, None).await?;
        Ok(S3Response::new(dto::DeleteBucketEncryptionOutput::default()))
    }

    async fn put_bucket_cors(&self, request: S3Request<dto::PutBucketCorsInput>) -> Answer<dto::PutBucketCorsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let rules = request.input.cors_configuration.cors_rules;
        settings::check_cors(&rules)?;
        settings::set(&bucket, CORS, Some(rules)).await?;
        Ok(S3Response::new(dto::PutBucketCorsOutput::default()))
    }

    async fn get_bucket_cors(&self, request: S3Request<dto::GetBucketCorsInput>) -> Answer<dto::GetBucketCorsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let rules: Vec<_> = settings::shown(&bucket, CORS)
            .await?
            .ok_or_else(|| s3_error!(NoSuchCORSConfiguration))?;
        Ok(S3Response::new(dto::GetBucketCorsOutput {
            cors_rules: Some(rules.into_iter().map(echo::cors_rule).collect()),
        }))
    }

    async fn delete_bucket_cors(
        &self,
        request: S3Request<dto::DeleteBucketCorsInput>,
    ) -> Answer<dto::DeleteBucketCorsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        settings::set(&bucket, CORS, None::<()>).await?;
        Ok(S3Response::new(dto::DeleteBucketCorsOutput::default()))
    }

    async fn put_bucket_tagging(
        &self,
        request: S3Request<dto::PutBucketTaggingInput>,
    ) -> Answer<dto::PutBucketTaggingOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        settings::set(
            &bucket,
            TAGS,
            Some(tags::of_set(request.input.tagging.tag_set, tags::OF_BUCKET_MAX)?),
        )
        .await?;
        Ok(S3Response::new(dto::PutBucketTaggingOutput::default()))
    }

    async fn get_bucket_tagging(
        &self,
        request: S3Request<dto::GetBucketTaggingInput>,
    ) -> Answer<dto::GetBucketTaggingOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let tags = settings::shown(&bucket, TAGS)
            .await?
            .ok_or_else(|| s3_error!(NoSuchTagSet))?;
        Ok(S3Response::new(dto::GetBucketTaggingOutput {
            tag_set: tags::to_set(&tags),
        }))
    }

    async fn delete_bucket_tagging(
        &self,
        request: S3Request<dto::DeleteBucketTaggingInput>,
    ) -> Answer<dto::DeleteBucketTaggingOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        settings::set(&bucket, TAGS, None::<()>).await?;
        Ok(S3Response::new(dto::DeleteBucketTaggingOutput::default()))
    }

    async fn list_objects(&self, request: S3Request<dto::ListObjectsInput>) -> Answer<dto::ListObjectsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        lists::first(&bucket, request.input).await.map(S3Response::new)
    }

    async fn list_objects_v2(&self, request: S3Request<dto::ListObjectsV2Input>) -> Answer<dto::ListObjectsV2Output> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        lists::second(&bucket, request.input).await.map(S3Response::new)
    }

    async fn list_object_versions(
        &self,
        request: S3Request<dto::ListObjectVersionsInput>,
    ) -> Answer<dto::ListObjectVersionsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        lists::versions(&bucket, request.input).await.map(S3Response::new)
    }

    async fn get_object(&self, request: S3Request<dto::GetObjectInput>) -> Answer<dto::GetObjectOutput> {
        reads::get(&Bucket::root(&self.0, &request)?, &request).await
    }

    async fn head_object(&self, request: S3Request<dto::HeadObjectInput>) -> Answer<dto::HeadObjectOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        reads::head(&bucket, &request).await
    }

    async fn get_object_attributes(
        &self,
        request: S3Request<dto::GetObjectAttributesInput>,
    ) -> Answer<dto::GetObjectAttributesOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let mut response = S3Response::new(reads::attributes(&bucket, &request).await?);
        response.extensions.insert(BareETag);
        Ok(response)
    }

    async fn put_object(&self, mut request: S3Request<dto::PutObjectInput>) -> Answer<dto::PutObjectOutput> {
        access::restore_headers(&mut request);
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        writes::put(&bucket, request).await
    }

    async fn copy_object(&self, mut request: S3Request<dto::CopyObjectInput>) -> Answer<dto::CopyObjectOutput> {
        access::restore_headers(&mut request);
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        Box::pin(writes::copy(&bucket, &request)).await
    }

    async fn delete_object(&self, request: S3Request<dto::DeleteObjectInput>) -> Answer<dto::DeleteObjectOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let input = request.input;
        let which = dto::ObjectIdentifier {
            e_tag: input.if_match.and_then(dto::ETagCondition::into_etag),
            key: input.key,
            last_modified_time: input.if_match_last_modified_time,
            size: input.if_match_size,
            version_id: input.version_id,
        };
        deletes::remove(&bucket, &which).await?;
        Ok(S3Response::new(dto::DeleteObjectOutput::default()))
    }

    async fn delete_objects(&self, request: S3Request<dto::DeleteObjectsInput>) -> Answer<dto::DeleteObjectsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let limits = request
            .extensions
            .get::<access::Admission>()
            .and_then(|it| it.limits.as_deref());
        deletes::remove_all(&bucket, (&request.input.bucket, limits), request.input.delete)
            .await
            .map(S3Response::new)
    }

    async fn get_object_tagging(
        &self,
        request: S3Request<dto::GetObjectTaggingInput>,
    ) -> Answer<dto::GetObjectTaggingOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        let (_, object) = bucket.object(&request.input.key).await?;
        Ok(S3Response::new(dto::GetObjectTaggingOutput {
            tag_set: tags::to_set(&object.record.tags),
            version_id: None,
        }))
    }

    async fn put_object_tagging(
        &self,
        request: S3Request<dto::PutObjectTaggingInput>,
    ) -> Answer<dto::PutObjectTaggingOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        writes::set_tags(
            &bucket,
            &request.input.key,
            tags::of_set(request.input.tagging.tag_set, tags::OF_OBJECT_MAX)?,
        )
        .await?;
        Ok(S3Response::new(dto::PutObjectTaggingOutput::default()))
    }

    async fn delete_object_tagging(
        &self,
        request: S3Request<dto::DeleteObjectTaggingInput>,
    ) -> Answer<dto::DeleteObjectTaggingOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        writes::set_tags(&bucket, &request.input.key, tags::Tags::new()).await?;
        Ok(S3Response::new(dto::DeleteObjectTaggingOutput::default()))
    }

    async fn create_multipart_upload(
        &self,
        mut request: S3Request<dto::CreateMultipartUploadInput>,
    ) -> Answer<dto::CreateMultipartUploadOutput> {
        access::restore_headers(&mut request);
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        uploads::create(&bucket, &request).await
    }

    async fn upload_part(&self, request: S3Request<dto::UploadPartInput>) -> Answer<dto::UploadPartOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        uploads::put_part(&bucket, request).await
    }

    async fn upload_part_copy(
        &self,
        request: S3Request<dto::UploadPartCopyInput>,
    ) -> Answer<dto::UploadPartCopyOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        Box::pin(uploads::copy_part(&bucket, &request)).await
    }

    async fn list_parts(&self, request: S3Request<dto::ListPartsInput>) -> Answer<dto::ListPartsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        uploads::list_parts(&bucket, request.input).await.map(S3Response::new)
    }

    async fn complete_multipart_upload(
        &self,
        request: S3Request<dto::CompleteMultipartUploadInput>,
    ) -> Answer<dto::CompleteMultipartUploadOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        uploads::complete(bucket, request).await
    }

    async fn abort_multipart_upload(
        &self,
        request: S3Request<dto::AbortMultipartUploadInput>,
    ) -> Answer<dto::AbortMultipartUploadOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        uploads::abort(&bucket, &request.input.key, &request.input.upload_id).await?;
        Ok(S3Response::new(dto::AbortMultipartUploadOutput::default()))
    }

    async fn list_multipart_uploads(
        &self,
        request: S3Request<dto::ListMultipartUploadsInput>,
    ) -> Answer<dto::ListMultipartUploadsOutput> {
        let bucket = self.bucket(&request, &request.input.bucket).await?;
        uploads::list(&bucket, request.input).await.map(S3Response::new)
    }
}
