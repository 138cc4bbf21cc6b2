//! Percentages as Envoy's fractions. For mirrors and fault injections.

use torii_proto::envoy::r#type::v3::FractionalPercent;
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;

/// A percentage as Envoy's fraction, in the smallest denominator that keeps it; none for nothing at all
/// (policies §4.3).
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "between 0 and 100"
)]
pub(crate) fn of(percentage: f64) -> Option<FractionalPercent> {
    if percentage.is_nan() || percentage <= 0.0 {
        return None;
    }
    let percentage = percentage.min(100.0);
    let of = |factor: f64, denominator: DenominatorType| FractionalPercent {
        numerator: (percentage * factor).round() as u32,
        denominator: denominator as i32,
    };
    Some(if percentage.fract() == 0.0 {
        of(1.0, DenominatorType::Hundred)
    } else if (percentage * 100.0).fract() == 0.0 {
        of(100.0, DenominatorType::TenThousand)
    } else {
        of(10_000.0, DenominatorType::Million)
    })
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;

    use super::of;

    fn fraction(percentage: f64) -> Option<(u32, DenominatorType)> {
        of(percentage).map(|share| (share.numerator, share.denominator()))
    }

    #[test]
    fn a_share_keeps_the_smallest_denominator() {
        assert_eq!(fraction(1.0), Some((1, DenominatorType::Hundred)));
        assert_eq!(fraction(0.5), Some((50, DenominatorType::TenThousand)));
        assert_eq!(fraction(0.001), Some((10, DenominatorType::Million)));
        assert_eq!(fraction(250.0), Some((100, DenominatorType::Hundred)));
    }

    #[test]
    fn a_share_of_nothing_is_none() {
        assert_eq!(fraction(0.0), None);
        assert_eq!(fraction(-1.0), None);
        assert_eq!(fraction(f64::NAN), None);
    }
}
