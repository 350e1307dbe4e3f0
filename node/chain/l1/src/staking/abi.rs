//! Bindings for the staking functions of the rollup, the governance staking escrow (GSE), governance and the staked token.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `l1-contracts/src/{core/interfaces/IStaking.sol,governance/GSE.sol,
//! governance/interfaces/IGovernance.sol}`.

alloy::sol! {
    /// A point in the group G1 of the BN254 curve.
    #[derive(Debug, PartialEq, Eq, serde::Deserialize)]
    struct G1Point { uint256 x; uint256 y; }

    /// A point in the group G2 of the BN254 curve. The real part of each coordinate comes first.
    #[derive(Debug, PartialEq, Eq, serde::Deserialize)]
    struct G2Point { uint256 x0; uint256 x1; uint256 y0; uint256 y1; }

    interface IStaking {
        struct Exit { uint256 withdrawalId; uint256 amount; uint256 exitableAt; address recipientOrWithdrawer; bool isRecipient; bool exists; }
        struct AttesterConfig { G1Point publicKey; address withdrawer; }
        struct AttesterView { uint8 status; uint256 effectiveBalance; Exit exit; AttesterConfig config; }
        struct DepositArgs { address attester; address withdrawer; G1Point g1; G2Point g2; G1Point proof; bool moveWithLatestRollup; }

        event ValidatorQueued(address indexed attester, address indexed withdrawer);
        event Deposit(address indexed attester, address indexed withdrawer, G1Point g1, G2Point g2, G1Point proof, uint256 amount);
        event FailedDeposit(address indexed attester, address indexed withdrawer, G1Point g1, G2Point g2, G1Point proof);

        function getAttesterView(address attester) external view returns (AttesterView memory);
        function getActivationThreshold() external view returns (uint256);
        function getEjectionThreshold() external view returns (uint256);
        function getLocalEjectionThreshold() external view returns (uint256);
        function getExitDelay() external view returns (uint256);
        function getLagInEpochsForValidatorSet() external view returns (uint256);
        function getEntryQueueLength() external view returns (uint256);
        function getEntryQueueAt(uint256 index) external view returns (DepositArgs memory);
        function getAvailableValidatorFlushes() external view returns (uint256);

        function deposit(address attester, address withdrawer, G1Point g1, G2Point g2, G1Point proof, bool moveWithLatestRollup) external;
        function flushEntryQueue(uint256 toAdd) external;
        function initiateWithdraw(address attester, address recipient) external returns (bool);
        function finalizeWithdraw(address attester) external;
    }

    /// The governance staking escrow (GSE), the contract that keeps attesters' stake in the governance contract.
    interface IGse {
        function getGovernance() external view returns (address);
    }

    /// The governance contract, which holds the stake and has its own withdrawal delay.
    interface IGovernance {
        function getWithdrawal(uint256 id) external view returns (uint256 amount, uint256 unlocksAt, address recipient, bool claimed);
        function getConfiguration() external view returns (
            uint256 lockDelay,
            uint256 lockAmount,
            uint256 votingDelay,
            uint256 votingDuration,
            uint256 executionDelay,
            uint256 gracePeriod,
            uint256 quorum,
            uint256 requiredYeaMargin,
            uint256 minimumVotes
        );
    }

    /// The ERC-20 token that attesters stake.
    interface IErc20 {
        function symbol() external view returns (string memory);
        function decimals() external view returns (uint8);
        function balanceOf(address owner) external view returns (uint256);
        function allowance(address owner, address spender) external view returns (uint256);
        function approve(address spender, uint256 amount) external returns (bool);
    }
}
