//! Grants, ends and lists the exceptions of products.

use std::collections::BTreeSet;

use quorate_client::{Micros, Precondition, PutOptions, Transaction};
use quorate_verdict::rule::{Facts, ProductException};
use quorate_verdict::{Artifact, Kind, Package, Record};

use super::advisories::encode;
use super::exceptions::{check_terms, covering};
use super::handle::Notary;
use super::lookup::Lookup;
use crate::error::{AdvisoryError, Error};

/// What the exception of a product covers.
#[derive(Debug, Clone, Copy)]
pub struct ProductScope<'a> {
    /// The product, as [`Release::product`](crate::Release::product) spells it.
    pub product: &'a str,
    /// The exempt components. One without a version stands for all versions.
    pub components: &'a [Package],
    /// The principals whose builds of the product are exempt.
    pub authors: &'a [String],
}

impl Notary {
    /// Exempts some components of a product from each advisory with this id or alias that covers one of them, replacing earlier
    /// exceptions of the product. It confers no trust, and needs the right to lift.
    pub async fn exempt_product(
        &self,
        scope: ProductScope<'_>,
        name: &str,
        expires: Micros,
        reason: &str,
    ) -> Result<Vec<ProductException>, Error> {
        check_terms(expires, reason)?;
        let ProductScope { product, components, authors } = scope;
        if components.is_empty() || authors.is_empty() || components.iter().any(Package::is_range) {
            return Err(AdvisoryError::ProductScope.into());
        }
        let (mut lookup, mut ids) = (Lookup::new(self).quiet(), BTreeSet::new());
        for component in components {
            ids.extend(
                covering(&mut lookup, &Artifact::from_package(component.clone(), Kind::Package), name)
                    .await?,
            );
        }
        let keys: Vec<_> = ids.iter().map(|id| ProductException::key(product, id).to_string()).collect();
        lookup.complete(|facts| facts.product_exceptions(&keys)).await?;
        let (mut transaction, mut granted) = (Transaction::new(), Vec::new());
        for (advisory, key) in ids.into_iter().zip(keys) {
            let exception = ProductException {
                product: product.to_owned(),
                advisory,
                components: components.iter().map(Package::to_string).collect(),
                authors: authors.to_vec(),
                expires: expires.get(),
                reason: reason.to_owned(),
            };
            // Without the precondition, a leader could hold back a renewal until the exception has been ended.
            let revision = lookup.revisions.get(&key).copied();
            let options = PutOptions::new().content_type(Record::CONTENT_TYPE).expires_at(expires);
            transaction =
                transaction.precondition(Precondition::RevisionEquals(key.into(), revision)).put_reserved(
                    ProductException::key(product, &exception.advisory),
                    encode(&exception),
                    options,
                );
            granted.push(exception);
        }
        self.commit_lift(transaction, name).await?;
        Ok(granted)
    }

    /// Like [`Notary::end_exception`], for a product.
    pub async fn end_product_exception(&self, product: &str, name: &str) -> Result<bool, Error> {
        self.end_exception(ProductException::subject(product), name).await
    }

    /// The exceptions of products that are in force.
    pub async fn product_exceptions(&self) -> Result<Vec<ProductException>, Error> {
        self.scan_exceptions(Facts::product_exceptions).await
    }
}
